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

    /// Whether it defines the function that brings a session's code. Its name is in one piece in both codecs.
    var definesCodeSetup: Bool {
        bytes.indices.prefix(96).contains { bytes[$0...].starts(with: "isthmus_bridge.shipping.".utf8) }
    }

    func write(to output: inout ExecutorOutput) {
        output.tail.raw(bytes)
        guard let frame else { return }
        for attachment in 0..<attachments {
            output.attach(frame.share(part: 1 + firstAttachment + attachment))
        }
    }
}

/// The records that define functions and initializers, stored in the rows that the core's `Definitions`
/// assigns.
struct KeptDefinitions: ~Copyable {
    /// Nil for function 0, where the arguments contain the callable, and for functions whose definition has
    /// not arrived.
    private var functions: [KeptRecord?] = []
    private var setups: [[KeptRecord]] = []
    /// Sessions whose initializer ended an executor of this kind, with the error text for their attempts.
    private var broken: [SessionID: (kind: ExecutorKind, words: String)] = [:]

    mutating func keep(_ record: KeptRecord, function row: FunctionRow) {
        while row >= functions.count { functions.append(nil) }
        functions[Int(row)] = record
    }

    mutating func keep(_ record: KeptRecord, setupOf row: SessionRow) {
        while row >= setups.count { setups.append([]) }
        setups[Int(row)].append(record)
    }

    /// A new scheduler sends the initializers again, and executors must not run them again.
    mutating func expectSetupsAgain() {
        for row in setups.indices {
            for number in setups[row].indices { setups[row][number].isExpectedAgain = true }
        }
    }

    /// Whether this initializer repeats one that is kept.
    mutating func wasExpected(_ setup: KeptRecord, of row: SessionRow) -> Bool {
        guard row < setups.count,
            let number = setups[Int(row)].firstIndex(where: { $0.isExpectedAgain && $0.bytes == setup.bytes })
        else { return false }
        setups[Int(row)][number].isExpectedAgain = false
        return true
    }

    func write(_ need: Definitions.Need, to output: inout ExecutorOutput) {
        switch need {
        case .function(let row): if row < functions.count { functions[Int(row)]?.write(to: &output) }
        case .setup(let session, let number): setups[Int(session)][number].write(to: &output)
        }
    }

    /// Whether executors of this kind get the setups with this function. Function 0 is always a Python
    /// function. A Swift executor gets a session's code for the Python tasks that its functions submit.
    func isWanted(_ row: FunctionRow, by kind: ExecutorKind) -> Bool {
        guard row < functions.count, let definition = functions[Int(row)] else { return kind == .python }
        return definition.functionKind == kind || kind == .swift && definition.definesCodeSetup
    }

    mutating func dropFunction(_ row: FunctionRow) { if row < functions.count { functions[Int(row)] = nil } }
    mutating func dropSession(_ row: SessionRow) { if row < setups.count { setups[Int(row)] = [] } }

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
