// The format of commits. A commit is a sequence of *entries*, each of which changes the state in one way:
//
//     commit      u32 version, u32 end of the entries, entries, attachments (u64 size, bytes each)
//     entry       u8 kind, u16 attachments, u32 size of the rest, u64 session, the content of its kind
//
// Definitions, submissions and outcomes are stored as the records of the protocol, so a new scheduler reads
// them with the same code as a frame. Times are nanoseconds since 1970, because the next scheduler has
// another monotonic clock. docs/internals/state-formats.md has the rules for changing the format.

import SessionTransport
import TaskModel
import Wire
import ZeroMQ

enum EntryKind: UInt8 {
    /// u64 incarnation, time, u32 credit, text of the key's name, u32 number of fields, the hello's fields.
    case sessionOpened = 1
    case sessionClosed = 2
    /// A record that defines a function, options or an initializer, or forgets a function.
    case defined = 3
    /// The record `forget options`, whose number it has. An older release stops here, and says why.
    case forgotOptions = 26
    /// Time, the `submit` record.
    case submitted = 4
    /// u64 sequence, time, u32 options, u8 attached: a task whose arguments are gone. Its `ended` follows in
    /// the same commit.
    case submittedAndEnded = 5
    /// u64 sequence, u32 attempt.
    case dispatched = 6
    /// u64 sequence.
    case cancelled = 7
    /// Time, text of the backend's name, the outcome as a record.
    case ended = 8
    /// u64 first sequence, u64 count.
    case released = 9
    /// u64 sequence: the last one that the session has used.
    case watermark = 10
    /// The session's client has left it to its batch, or has returned.
    case clientLeft = 11
    case clientReturned = 12
    /// u64 sequence, time: the result was fetched, and is kept for the retention time from then on.
    case fetched = 13
    /// u64 epoch: a scheduler began to lead. These four kinds have the session 0.
    case restarted = 14
    /// u64 epoch: the beginning of a snapshot by this leader.
    case snapshot = 15
    /// u64 token of the worker's process.
    case workerJoined = 16
    case workerLeft = 17
    /// Like `ended`, but the outcome refers to an object. An older release would take that for the value.
    case endedWithObject = 18
    /// Likewise, with the digest of the object. An older release stops here, and says why.
    case endedWithDigest = 27
    /// A `ServiceEntry`, with the session 0. An older release stops here, and so cannot drop messages.
    case service = 19
    /// u64 sequence, text of the batch: a job has submitted the task that follows in the same commit.
    case submittedByJob = 128
    /// u64 sequence, u32 attempt: no worker has this task, which must not start twice. A reader that skips
    /// this errs on the safe side.
    case undispatched = 129
    /// u64 first sequence, u64 count: the idempotent ones among these tasks may have run.
    case mayHaveRun = 130
    /// u64 sequence: no task up to this one is placed. 0 ends that.
    case suspended = 131
    /// u64 1 or 0, with the session 0: whether the stored workers can name all tasks that have begun without
    /// a `mayHaveRun`. `restarted` means 0, because an older release writes none of this.
    case knowsAllWorkers = 132
    /// u64 count, text of a batch, with the session 0: so many of the batch's results have been dropped.
    case droppedResults = 140
    /// u64 1 or 0, text of a role's number and a public key, with the session 0: whether the leader
    /// admits this key.
    case keyAdmitted = 141

    /// A reader may skip kinds from this number on if it does not know them.
    static let firstOptional: UInt8 = 128

    init(ofDefinition type: RecordType?) { self = type == .forgetOptions ? .forgotOptions : .defined }
}

/// Writes entries, and cuts them into commits.
final class CommitWriter {
    static let version: UInt32 = 1
    static let headerBytes = 8

    var bytes = ByteWriter()
    /// The number of entries since the last `takeCommits`.
    private(set) var entries = 0
    private var attachments: [MessagePart] = []
    private var attachedBytes = 0
    private var commits: [[UInt8]] = []
    /// The time since 1970 at which the monotonic clock was 0.
    private let clockOrigin: Interval
    private let bytesMax: Int

    init(_ configuration: SchedulerConfiguration) {
        clockOrigin = configuration.clockOrigin
        bytesMax = configuration.commitBytes
    }

    /// Writes an entry, whose content is what `content` writes.
    func write(_ kind: EntryKind, _ session: SessionID = .scheduler, content: () -> Void = {}) {
        if bytes.count == 0 {
            bytes.uint32(Self.version)
            bytes.uint32(0)
        }
        entries += 1
        bytes.uint8(kind.rawValue)
        bytes.uint16(0)
        bytes.uint32(0)
        let (start, attachmentsBefore) = (bytes.count, attachments.count)
        bytes.uint64(session.rawValue)
        content()
        bytes.patch(UInt16(attachments.count - attachmentsBefore), at: start - 6)
        bytes.patch(UInt32(bytes.count - start), at: start - 4)
        let needsNext = kind == .submittedAndEnded || kind == .submittedByJob
        if bytes.count + attachedBytes >= bytesMax, !needsNext { closeCommit() }
    }

    /// Writes an entry that consists of numbers.
    func write(_ kind: EntryKind, _ session: SessionID = .scheduler, _ first: UInt64, _ second: UInt64? = nil)
    {
        write(kind, session) {
            bytes.uint64(first)
            if let second { bytes.uint64(second) }
        }
    }

    /// Writes an entry that gives a name a number.
    func write(_ kind: EntryKind, _ number: UInt64, of name: String) {
        write(kind) {
            bytes.uint64(number)
            text(name)
        }
    }

    func time(_ instant: Instant) { bytes.uint64(UInt64(bitPattern: (instant + clockOrigin).nanoseconds)) }

    func text(_ text: String) {
        bytes.uint32(UInt32(text.utf8.count))
        bytes.text(text)
    }

    func record(_ record: StoredRecord) {
        record.frame.withBytes(of: 0) { bytes.raw($0.extracting(record.whole)) }
        for index in 0..<Int(record.attachments) {
            let part = record.frame.share(part: 1 + Int(record.firstAttachment) + index)
            attachments.append(part)
            attachedBytes += part.message.count
        }
    }

    /// All that was written since the last call.
    func takeCommits() -> [[UInt8]] {
        closeCommit()
        entries = 0
        defer { commits = [] }
        return commits
    }

    private func closeCommit() {
        if bytes.count == 0 { return }
        var commit = ByteWriter(capacity: bytes.count + attachedBytes + 8 * attachments.count)
        commit.raw(bytes.bytes)
        commit.patch(UInt32(bytes.count), at: 4)
        for part in attachments {
            commit.uint64(UInt64(part.message.count))
            part.message.withBytes { commit.raw($0) }
        }
        commits.append(commit.take())
        bytes.removeAll()
        attachments.removeAll()
        attachedBytes = 0
    }
}

extension ReceivedFrame {
    /// A commit as a frame: its entries are part 0, and begin at `CommitWriter.headerBytes`.
    static func commit(_ commit: [UInt8]) throws(WireError) -> ReceivedFrame {
        try Message(sharing: commit).withBytes { (bytes: RawSpan) throws(WireError) in
            var reader = ByteReader(bytes)
            let version = try reader.uint32("version")
            guard version == CommitWriter.version else {
                throw WireError(
                    "it has the version \(version); use the release that wrote it, or a newer one")
            }
            let end = Int(try reader.uint32("end of the entries"))
            try reader.skip(end - CommitWriter.headerBytes, "entries")
            var attachments: [MessagePart] = []
            while reader.remaining > 0 {
                let size = Int(clamping: try reader.uint64("size of an attachment"))
                // A copy, so that what is kept for long does not keep the others in memory.
                attachments.append(
                    MessagePart(Message(sharing: bytes.copied(try reader.range(size, "bytes")))))
            }
            return ReceivedFrame(
                header: .ofNoPeer, frame: Message(copying: bytes.copied(0..<end)), attachments: attachments)
        }
    }
}

extension FrameHeader {
    /// For records that did not arrive in a frame.
    static var ofNoPeer: FrameHeader {
        FrameHeader(kind: .data, records: 0, session: .scheduler, epoch: Epoch(0), acknowledged: 0)
    }
}
