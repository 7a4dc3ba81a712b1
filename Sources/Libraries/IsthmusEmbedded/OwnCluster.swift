internal import Isthmus
internal import LocalCluster
internal import Logging
internal import Posix
internal import TaskModel

extension Limits {
    /// For fetching cloudpickle and uv once: 25 MB, also over a slow link.
    fileprivate static let essentialsTimeout = Interval.seconds(600)
}

/// Prepares the start of this program as a cluster.
enum OwnCluster {
    /// The folder beside the program that has the resources of CEmbedded, as Swift Build and the native build
    /// system name it.
    private static let resourcesNames = ["isthmus_CEmbedded.bundle", "isthmus_CEmbedded.resources"]

    static func command(for needs: ClusterCommand.Needs) async throws -> ClusterCommand {
        guard needs.operations.isEmpty else {
            throw IsthmusError.invalidOptions(
                "the cluster of IsthmusEmbedded has no \(needs.operations.joined(separator: " or ")): "
                    + "install Isthmus, and give the path of `isthmus` as binary: or in ISTHMUS_BINARY")
        }
        let program: String
        let python: String?
        do {
            (program, python) = (try executablePath(), try PythonChoice.find(needs.python))
        } catch let failure as CommandFailure {
            throw IsthmusError.connection("the embedded cluster cannot be started: \(failure.message)")
        } catch {
            throw IsthmusError.connection("the embedded cluster cannot be started: \(error)")
        }
        let resources = try findResources(beside: program)
        guard let python else {
            throw IsthmusError.connection(
                "there is no python3 on the PATH: install Python 3.10 to 3.14, or give its path as python:")
        }
        if let folder = ProgramBundle.wantedFolder {
            ProgramBundle.make(
                in: folder, python: python, program: program, resources: resources, packages: needs.packages)
        }
        var environment = ProgramBundle.environment(for: resources)
        environment[Role.variable] = resources
        let lent = try await lend(to: python, from: resources, needs)
        if !lent.isEmpty {
            let others = environmentVariable("PYTHONPATH").flatMap { $0.isEmpty ? nil : [$0] } ?? []
            environment["PYTHONPATH"] = (others + lent).joined(separator: ":")
        }
        return ClusterCommand([program, Role.cluster.rawValue], environment: environment)
    }

    private static func findResources(beside program: String) throws -> String {
        let folder = program[...(program.lastIndex(of: "/") ?? program.startIndex)]
        let candidates = resourcesNames.map { "\(folder)\($0)" }
        let found = candidates.filter { fileExists($0 + "/isthmus_bridge/__init__.py") }
        guard let resources = found.first else {
            throw IsthmusError.connection(
                "the Python packages of Isthmus are not in \(candidates.joined(separator: " or ")): "
                    + "copy that folder along with the program, from the folder that "
                    + "`swift build --show-bin-path` prints")
        }
        guard found.count == 1 else {
            throw IsthmusError.connection(
                "\(found.joined(separator: " and ")) come from different builds: remove the one that was not "
                    + "built with this program")
        }
        return resources
    }

    /// Returns folders with what Isthmus needs and this Python lacks.
    private static func lend(to python: String, from resources: String, _ needs: ClusterCommand.Needs)
        async throws -> [String]
    {
        let script = resources + "/isthmus_bridge/packages/essentials.py"
        let result: ExternalCommand.Result
        do {
            result = try await ExternalCommand([python, script] + (needs.packages == nil ? [] : ["--uv"]))
                .run(timeout: Limits.essentialsTimeout)
        } catch {
            throw IsthmusError.connection("the embedded cluster cannot be started: \(error)")
        }
        try Task.checkCancellation()
        guard result.status == .code(0) else {
            let how = result.status.map { "\($0)" } ?? "took too long"
            let words = result.errors.split(separator: "\n").suffix(20).joined(separator: "\n")
            throw IsthmusError.connection(
                "\(python) cannot be prepared for tasks: " + (words.isEmpty ? "it \(how)" : words))
        }
        func lines(_ mark: String) -> [String] {
            result.output.split(separator: "\n").filter { $0.hasPrefix(mark) }
                .map { String($0.dropFirst(mark.count)) }
        }
        for note in lines("isthmus note ") {
            (needs.logger ?? Logger(label: "isthmus.packages")).info("\(note)")
        }
        return lines("isthmus folder ")
    }
}
