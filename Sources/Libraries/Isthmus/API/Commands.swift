public import FoundationEssentials
import TaskModel
package import Wire

extension TaskFunction {
    /// A program that a worker runs, without a shell. The value of its task is a `CommandResult`.
    ///
    ///     let sorted = try await client.submit(
    ///         .command("sort", "-r"), keywords: ["input": "a\nb\n"], as: CommandResult.self).value
    ///
    /// The arguments of a call are appended: strings, numbers, arrays of them, and tasks. Pass what differs
    /// between calls in this way, because a client has a limited number of functions. The keyword `input` is
    /// the standard input: a string, `Data`, or a task, such as another command.
    ///
    /// A program that writes more than 256 MiB to standard output is killed, and its task fails. When the
    /// task is cancelled or times out, the program and its descendants get SIGTERM, and SIGKILL after three
    /// quarters of the grace period. A process of another user, as under `sudo`, can survive.
    ///
    /// Paths refer to the worker's machine. The client's `workingDirectory` and `environment` apply only if
    /// the command is a driver. `CUDA_VISIBLE_DEVICES` lists the task's GPUs. A command that takes another
    /// one as its input starts when that one has ended.
    ///
    /// - Parameters:
    ///   - program: a path, or a name that is looked up in `PATH` on the worker.
    ///   - environment: changes to that of the worker; nil removes a variable.
    ///   - folder: where the program runs; nil: where the worker does.
    ///   - check: whether a status other than 0 is an error; see `IsthmusError.commandFailed`.
    public static func command(
        _ program: String, _ arguments: String..., environment: [String: String?] = [:],
        folder: String? = nil,
        check: Bool = true
    ) -> TaskFunction {
        command([program] + arguments, environment: environment, folder: folder, check: check)
    }

    /// The same for an array of the program and its arguments.
    public static func command(
        _ words: [String], environment: [String: String?] = [:], folder: String? = nil, check: Bool = true
    ) -> TaskFunction {
        TaskFunction(
            form: .command(
                CommandSettings(words: words, environment: environment, folder: folder, check: check)))
    }
}

/// What is the same in all calls of a command (docs/internals/wire-protocol.md, "Commands").
struct CommandSettings: Hashable, Sendable {
    let words: [String]
    let environment: [String: String?]
    let folder: String?
    let check: Bool

    var texts: [ExactName?] {
        (words + [folder] + environment.sorted { $0.key < $1.key }.map(\.value)).map { $0?.exact }
    }

    /// That of the program, without its folder.
    var name: String { words.first?.split(separator: "/").last.map(String.init) ?? "" }

    func definition() throws(IsthmusError) -> NeutralValue {
        guard !name.isEmpty else { throw .invalidFunction("a command needs the name of a program") }
        let variables = environment.sorted { $0.key < $1.key }.map {
            NeutralPair(.string($0.key), $0.value.map(NeutralValue.string) ?? .null)
        }
        let settings: [(String, NeutralValue)] = [
            ("name", .string(name)), ("argv", .array(words.map(NeutralValue.string))),
            ("env", .map(variables)),
            ("cwd", folder.map(NeutralValue.string) ?? .null), ("check", .bool(check)),
        ]
        return .map(settings.map { NeutralPair(.string($0), $1) })
    }
}

/// The value of a command.
public struct CommandResult: Codable, Hashable, Sendable {
    /// The exit status, or the negative number of the signal that killed the program.
    public let status: Int
    /// All that it wrote to standard output.
    public let standardOutput: Data
    /// The last MiB that it wrote to standard error.
    public let standardError: Data

    /// The standard output as text. Throws `DecodingError` unless it is in UTF-8.
    public var text: String {
        get throws {
            if let text = String(validating: standardOutput, as: UTF8.self) { return text }
            let words = "the output is not in UTF-8; decode standardOutput with the program's encoding"
            throw DecodingError.dataCorrupted(DecodingError.Context(codingPath: [], debugDescription: words))
        }
    }

    /// The names of Python's `subprocess`.
    private enum CodingKeys: String, CodingKey {
        case status = "returncode"
        case standardOutput = "stdout"
        case standardError = "stderr"
    }
}

extension CommandResult: NeutralInitializable {
    /// The streams are strings if a Python client has asked for text.
    package init(_ value: NeutralValue) throws {
        func stream(_ name: String) throws -> Data {
            try value[name]?.string.map { Data($0.utf8) } ?? Data(value[name] ?? .null)
        }
        guard case .int(let number)? = value["returncode"] else {
            throw NeutralError("\(value.kind) where the result of a command is expected")
        }
        (status, standardOutput, standardError) = (Int(number), try stream("stdout"), try stream("stderr"))
    }
}

/// How a command ended whose exit status was not 0.
public struct CommandFailed: Hashable, Sendable {
    /// The exit status, or the negative number of the signal that killed the program.
    public let status: Int
    /// The last lines that it wrote to standard error.
    public let standardError: String
    /// The task that ran it.
    public var task: TaskFailure { report.task }
    /// The executor reports a failed command like an error that a Swift function has thrown.
    package let report: SwiftFailure

    /// Nil unless the report is that of a failed command.
    init?(_ report: SwiftFailure) {
        guard report.type == "CommandFailed" else { return nil }
        // "exit status 3 from NAME", and the end of standard error in further lines.
        let parts = report.message.split(separator: "\n", maxSplits: 1, omittingEmptySubsequences: false)
        guard let status = parts[0].split(separator: " ").dropFirst(2).first.flatMap({ Int($0) }) else {
            return nil
        }
        self.status = status
        self.standardError = parts.dropFirst().first.map(String.init) ?? ""
        self.report = report
    }
}

extension IsthmusError {
    /// The details of the case `commandFailed`; nil for any other case.
    public var commandFailure: CommandFailed? {
        if case .commandFailed(let failure) = self { failure } else { nil }
    }
}
