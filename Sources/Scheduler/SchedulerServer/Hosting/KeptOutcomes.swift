import Services
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension Limits {
    /// A value of 1 MiB, beyond which it stays in an object store, and room for a traceback.
    static let keptOutcomeBytesMax = 2 << 20
}

extension KeptOutcome {
    /// What a client would get of a task that has ended, without its output.
    /// - Parameter problem: why the task has no value; empty if it has one.
    init(_ entry: TaskEntry, made: MadeOutcome?, problem: String) {
        let link = OutgoingLink()
        if let made {
            link.write(made, of: entry)
            self.init(made.status, attempt: made.attempt, problem: problem, record: Self.record(link))
            return
        }
        guard let outcome = entry.outcome else { preconditionFailure("an outcome is kept before it exists") }
        var head = outcome.head()
        // An exception that does not fit is raised by its summary.
        var room = Limits.keptOutcomeBytesMax
        let parts = outcome.parts { [.value, .traceback, .exceptionSummary].contains($0) }.filter {
            let size = outcome.byteCount(of: ($0.view.payload, $0.firstAttachment))
            if $0.view.payload.form.isReference || size > room { return false }
            room -= size
            return true
        }
        if head.status == .value, outcome.value() != nil, !parts.contains(where: { $0.view.kind == .value }) {
            let why = "its value has more than 1 MiB; let it store the data, and return where that is"
            self.init(.value, attempt: head.attempt.number, problem: why, record: [])
            return
        }
        // The reader does not know the options, with which a client would describe a timeout.
        let detail = head.status == .timedOut ? problem : outcome.detail()
        (head.parts, head.detailCount) = (parts.count, detail.utf8.count)
        link.beginRecord(.outcome)
        link.writer.outcomeHead(head)
        link.writer.text(detail)
        link.append(parts, of: outcome)
        link.endRecord()
        self.init(head.status, attempt: head.attempt.number, problem: problem, record: Self.record(link))
    }

    private static func record(_ link: OutgoingLink) -> [EncodedValue] {
        var values = [EncodedValue(.raw, Array(link.lastRecord.bytes[Record.headerBytes...]))]
        for part in link.lastRecord.attachments {
            values.append(EncodedValue(.raw, part.message.withBytes { $0.copied(0..<$0.byteCount) }))
        }
        return values
    }
}
