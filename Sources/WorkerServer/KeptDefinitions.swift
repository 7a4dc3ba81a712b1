import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// A record that is kept to be sent to executors later. Its bytes are copied, because its frame may contain
/// many tasks. A frame with attachments is kept.
struct KeptRecord {
    let bytes: [UInt8]
    /// Whether it is from an earlier scheduler, and the present one has not sent it yet.
    fileprivate var isExpectedAgain = false
    private let frame: ReceivedFrame?
    private let firstAttachment: Int
    private let attachments: Int

    init(_ record: Record, of frame: ReceivedFrame) {
        bytes = frame.withBytes(of: 0) { $0.copied(record.whole) }
        self.frame = record.attachments > 0 ? frame : nil
        firstAttachment = record.firstAttachment
        attachments = record.attachments
    }

    /// The kind of executor that calls the function, if this record defines one. The byte follows the
    /// record's header, the session and the function's number.
    var functionKind: ExecutorKind? { bytes.count > 20 ? ExecutorKind(rawValue: bytes[20]) : nil }

    func write(to output: inout ExecutorOutput) {
        output.tail.raw(bytes)
        guard let frame else { return }
        for attachment in 0..<attachments {
            output.attach(frame.share(part: 1 + firstAttachment + attachment))
        }
    }
}

/// The records that define functions and initializers, stored at the places that the core's `Definitions`
/// assigns.
struct KeptDefinitions: ~Copyable {
    /// Nil for function 0, where the arguments contain the callable, and for functions whose definition has
    /// not arrived.
    private var functions: [KeptRecord?] = []
    private var setups: [[KeptRecord]] = []
    /// Sessions whose initializer ended an executor of this kind, with the error text for their attempts.
    private var broken: [SessionID: (kind: ExecutorKind, words: String)] = [:]

    mutating func keep(_ record: KeptRecord, function place: Int) {
        while functions.count <= place { functions.append(nil) }
        functions[place] = record
    }

    mutating func keep(_ record: KeptRecord, setupOf place: Int) {
        while setups.count <= place { setups.append([]) }
        setups[place].append(record)
    }

    /// A new scheduler sends the initializers again, and executors must not run them again.
    mutating func expectSetupsAgain() {
        for place in setups.indices {
            for number in setups[place].indices { setups[place][number].isExpectedAgain = true }
        }
    }

    /// Whether this initializer repeats one that is kept.
    mutating func wasExpected(_ setup: KeptRecord, of place: Int) -> Bool {
        guard place < setups.count,
            let number = setups[place].firstIndex(where: { $0.isExpectedAgain && $0.bytes == setup.bytes })
        else { return false }
        setups[place][number].isExpectedAgain = false
        return true
    }

    func write(_ need: Definitions.Need, to output: inout ExecutorOutput) {
        switch need {
        case .function(let place): if place < functions.count { functions[place]?.write(to: &output) }
        case .setup(let session, let number): setups[session][number].write(to: &output)
        }
    }

    /// Whether executors of this kind call the function. Function 0 is always a Python function.
    func isCalled(_ place: Int, by kind: ExecutorKind) -> Bool {
        guard place < functions.count, let definition = functions[place] else { return kind == .python }
        return definition.functionKind == kind
    }

    mutating func dropFunction(_ place: Int) { if place < functions.count { functions[place] = nil } }
    mutating func dropSession(_ place: Int) { if place < setups.count { setups[place] = [] } }

    // MARK: Broken sessions

    /// Marks a session as broken for one kind of executor, because each further attempt would cost another
    /// executor.
    mutating func breakSession(_ session: SessionID, _ kind: ExecutorKind, because words: String) {
        broken[session] = (kind, words)
    }

    mutating func clearFailure(_ session: SessionID) { broken[session] = nil }
    mutating func clearAllFailures() { broken = [:] }

    /// Why no attempt of this kind can run in a session; nil if it can.
    func whyBroken(_ session: SessionID, _ kind: ExecutorKind) -> String? {
        guard !broken.isEmpty, let broken = broken[session], broken.kind == kind else { return nil }
        return broken.words
    }
}
