import ExecutorRuntime
import Posix
import TaskModel
import Wire

/// Why a command has no value. Clients make their errors from `type`.
struct CommandProblem: Error {
    let type: String
    let reason: OutcomeReason
    let message: String

    static func arguments(_ message: String) -> CommandProblem {
        CommandProblem(type: "ArgumentsNotDecodable", reason: .argumentsNotLoadable, message: message)
    }

    static func notStarted(_ message: String) -> CommandProblem {
        CommandProblem(type: "CommandNotStarted", reason: .functionNotLoadable, message: message)
    }

    static func tooMuchOutput(_ program: String) -> CommandProblem {
        CommandProblem(
            type: "ResultTooLarge", reason: .notSerializable,
            message: "\(program) was killed, because it wrote more than "
                + "\(Limits.commandOutputBytesMax >> 20) MiB to standard output; let it write to a file")
    }

    static func notText(_ program: String, stream: String) -> CommandProblem {
        CommandProblem(
            type: "CommandOutputNotText", reason: .none,
            message: "the \(stream) of \(program) is not in UTF-8. Leave out text=True to get the bytes, and "
                + "decode them with the program's encoding")
    }

    /// Clients read the status and the quotation from the message, because only class and message reach the
    /// tasks that depend on this one. So the status is the third word, and the quotation follows the first
    /// line.
    static func failed(_ program: String, _ status: ExitStatus, errors: [UInt8]) -> CommandProblem {
        var message = "exit status \(status.number) from \(program.split(separator: "\n").joined())"
        if case .signal = status { message += ", which \(status)" }
        var quoted = errors.suffix(Limits.commandErrorBytesQuoted)
        while quoted.last == UInt8(ascii: "\n") { quoted.removeLast() }
        if !quoted.isEmpty { message += ":\n" + String(decoding: quoted, as: UTF8.self) }
        return CommandProblem(type: "CommandFailed", reason: .none, message: message)
    }

    var outcome: TaskOutcome {
        let summary = NeutralValue.map([
            NeutralPair(.string("class"), .string(type)), NeutralPair(.string("message"), .string(message)),
        ])
        // Two strings always have a neutral form.
        let part = TaskOutcome.Part(.exceptionSummary, .neutral, (try? summary.encoded()) ?? [])
        return TaskOutcome(.exception, reason, detail: reason == .none ? "" : message, parts: [part])
    }
}

extension ExitStatus {
    /// As in Python's `subprocess`: negative for a signal.
    var number: Int {
        switch self {
        case .code(let code): Int(code)
        case .signal(let number): -Int(number)
        }
    }
}
