import ObjectStore
import Posix
import SessionTransport
import Synchronization
import TaskModel
import Wire

extension Limits {
    /// Surveys take no slot, so nothing else bounds their number and their time.
    fileprivate static let surveysMax = 4
    fileprivate static let surveyTimeout = Interval.seconds(60)
    /// Enough for ten thousand packages.
    fileprivate static let surveyBytesMax = 512 << 10
}

/// The worker's side of the service `checks`; see docs/internals/services.md.
final class Checks: Sendable {
    static let service = "checks"

    /// The file imports nothing of the bridge. Files of the current folder must not hide what it imports.
    private static let script = """
        import sys
        sys.path[:] = filter(None, sys.path)
        exec(open(sys.argv[1] + "/base/installed.py", "rb").read())
        """

    private let running = Atomic(0)

    func take(
        _ message: [UInt8], _ configuration: WorkerConfiguration, _ store: LocalStore, _ parts: RunningParts
    ) {
        guard let question = try? NeutralValue(decoding: message), let number = question["number"] else {
            return
        }
        let send = parts.answering(Self.service)
        let answer: @Sendable ([String: NeutralValue]) -> Void = { fields in
            let all = fields.merging(["number": number]) { first, _ in first }
            if let bytes = try? Self.map(all).encoded() { send(bytes) }
        }
        if let survey = question["survey"]?.string, !survey.isEmpty {
            return run(survey, configuration, answer)
        }
        var ports = parts.openPorts()
        ports["objects"] = store.chunkAddress?.description
        ports["scheduler"] = store.schedulerAddress?.description
        answer([
            "version": .string(ProductVersion.text), "ports": Self.map(ports.mapValues { .string($0) }),
            "time": .int(WallClock.sinceUnixEpoch.nanoseconds / 1_000),
        ])
    }

    /// Only with the Python of tasks, so a client can do nothing by this that a task could not.
    private func run(
        _ survey: String, _ configuration: WorkerConfiguration,
        _ answer: @escaping @Sendable ([String: NeutralValue]) -> Void
    ) {
        guard let python = configuration.python else {
            return answer(["problem": .string("it has no Python")])
        }
        guard running.load(ordering: .relaxed) < Limits.surveysMax else {
            return answer(["problem": .string("it is busy with \(Limits.surveysMax) other checks")])
        }
        running.add(1, ordering: .relaxed)
        // Python takes an empty variable for a missing one.
        let hidden = PythonEnvironment.misleadingVariables + PythonEnvironment.secretVariables
        let command = ExternalCommand(
            [python, "-c", Self.script, configuration.bridge],
            environment: Dictionary(hidden.map { ($0, "") }) { first, _ in first }, input: Array(survey.utf8))
        Task {
            let fields = await Self.result(of: command)
            self.running.subtract(1, ordering: .relaxed)
            answer(fields)
        }
    }

    private static func result(of command: ExternalCommand) async -> [String: NeutralValue] {
        do {
            let result = try await command.run(timeout: Limits.surveyTimeout)
            // A `sitecustomize` may print too.
            let line = result.output.split(separator: "\n").last { $0.hasPrefix("{") } ?? ""
            guard result.status == .code(0), line.utf8.count <= Limits.surveyBytesMax else {
                return ["problem": .string("its Python gave no report: \(result.errors.suffix(500))")]
            }
            return ["report": .string(String(line))]
        } catch {
            return ["problem": .string("\(error)")]
        }
    }

    private static func map(_ fields: [String: NeutralValue]) -> NeutralValue {
        .map(fields.map { NeutralPair(.string($0.key), $0.value) })
    }
}
