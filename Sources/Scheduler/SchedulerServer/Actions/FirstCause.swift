// When a task fails, everything that depends on it fails as well, directly or through other tasks. The
// outcome of each of them names the first failure. It is determined once and passed on, so messages do not
// grow with the length of the chain.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// The failure that made dependent tasks fail.
struct FirstCause: Hashable {
    let task: TaskID
    /// The task's name for listings; may be empty.
    let function: String
    let status: OutcomeStatus
    let reason: OutcomeReason
    /// For example `ValueError: no luck`, or the text of an outcome without an exception.
    let message: String

    /// For example `task 0123456789abcdef-7 (divide)`.
    var name: String { Self.name(task, function: function) }

    static func name(_ task: TaskID, function: String) -> String {
        function.isEmpty ? "task \(task)" : "task \(task) (\(function))"
    }

    /// How the task ended; continues a sentence that begins with `name`.
    var how: String {
        switch status {
        case .cancelled: "was cancelled"
        case .refused: "was refused"
        case .value, .exception, .lost, .timedOut: "failed"
        }
    }

    /// An exception summary that also names the failed task, as neutral bytes. It is sent to the client
    /// together with the exception.
    /// - Parameter summary: the executor's summary of the exception, if there is one.
    func summary(adding summary: NeutralValue?) -> [UInt8] {
        var pairs: [NeutralPair] = []
        if case .map(let known)? = summary { pairs = known }
        pairs.append(NeutralPair(.string("detail"), .string(message)))
        pairs.append(NeutralPair(.string("task"), .string("\(task)")))
        pairs.append(NeutralPair(.string("function"), .string(function)))
        pairs.append(NeutralPair(.string("status"), .int(Int64(status.rawValue))))
        pairs.append(NeutralPair(.string("reason"), .int(Int64(reason.rawValue))))
        var writer = ByteWriter()
        do throws(NeutralError) {
            try writer.neutral(.map(pairs))
        } catch {
            preconditionFailure("a map that was read cannot be written: \(error)")
        }
        return writer.bytes
    }
}

extension SchedulerLoop {
    /// The first failure of the chain in which `cause` ended without a value.
    func firstCause(of cause: TaskHandle) -> FirstCause {
        if let known = tasks.made(cause)?.firstCause { return known }
        let entry = tasks[cause]
        let head = entry.isMade ? nil : entry.outcome?.head()
        let status = tasks.made(cause)?.status ?? head?.status ?? .exception
        let reason = tasks.made(cause)?.reason ?? head?.reason ?? .none
        return FirstCause(
            task: entry.id, function: displayName(of: entry), status: status, reason: reason,
            message: describe(of: cause, entry, status, reason))
    }

    /// The name for listings: the option `name`, otherwise the name of the function.
    func displayName(of entry: TaskEntry) -> String {
        guard let client = peers.client(entry.client) else { return functions.name(entry.function) }
        return displayName(entry.options, entry.function, of: client)
    }

    func displayName(_ options: UInt32, _ function: FunctionKey, of client: ClientPeer) -> String {
        let option = client.options.usable(options).name
        return option.isEmpty ? functions.name(function) : option
    }

    private func describe(
        of task: TaskHandle, _ entry: TaskEntry, _ status: OutcomeStatus, _ reason: OutcomeReason
    ) -> String {
        if let made = tasks.made(task) { return made.detail }
        var parts: [String] = []
        if status == .exception, let summary = entry.outcome?.exceptionSummary(),
            let name = summary["class"]?.string
        {
            let message = (summary["message"]?.string ?? "").prefix(Self.messageCharactersMax)
            parts.append(message.isEmpty ? name : "\(name): \(message)")
        }
        // If an exception could not be pickled, the executor repeats this text as the detail.
        if let detail = entry.outcome?.detail(), !detail.isEmpty, !parts.contains(detail) {
            parts.append(detail)
        }
        return parts.isEmpty ? self.describe(of: entry, status, reason) : parts.joined(separator: "; ")
    }

    /// Maximum length of an exception's message, which is repeated in the outcomes of all dependent tasks.
    private static var messageCharactersMax: Int { 500 }
}

extension StoredRecord {
    /// The executor's summary of the exception in this outcome; nil if there is none.
    func exceptionSummary() -> NeutralValue? {
        var found: NeutralValue?
        forEachPart { part, bytes in
            guard part.kind == .exceptionSummary, part.payload.codec == .neutral else { return }
            found = try? NeutralValue(decoding: bytes())
        }
        return found
    }
}
