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
    /// If it is a `CodeSetup`: the environment that its session has after it.
    var environment: EnvironmentID?
    private let frame: ReceivedFrame?
    private let firstAttachment: Int
    fileprivate let attachments: Int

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
    var definesCodeSetup: Bool { definesName(startingWith: CodeSetupName.prefixes) }

    /// Whether it defines one of Isthmus's own setups, such as those for the code and for `sys.argv`.
    var definesOwnSetup: Bool { definesName(startingWith: ["isthmus_bridge.runtime."]) }

    private func definesName(startingWith prefixes: [String]) -> Bool {
        bytes.indices.prefix(96).contains { start in
            prefixes.contains { bytes[start...].starts(with: $0.utf8) }
        }
    }

    func write(to output: inout ExecutorOutput) {
        output.tail.raw(bytes)
        guard let frame else { return }
        for attachment in 0..<attachments {
            output.attach(frame.share(part: 1 + firstAttachment + attachment))
        }
    }

    /// Writes a setup with the session and the function of this one, and other arguments.
    fileprivate func write(calledWith arguments: NeutralValue, to process: ExecutorProcess) {
        guard let encoded = try? arguments.encoded() else { preconditionFailure("texts have a neutral form") }
        process.write(.workerSetup) { body in
            body.raw(Array(bytes[8..<24]))
            body.inlinePayload(.neutral, encoded)
        }
    }
}

/// The records that define functions and initializers, stored in the rows that the core's `Definitions`
/// assigns.
struct KeptDefinitions: ~Copyable {
    private var rows: Definitions
    private var needs: [Definitions.Need] = []
    private var removals: [Definitions.Removal] = []
    /// Nil for function 0, where the arguments contain the callable, and for functions whose definition has
    /// not arrived.
    private var functions: [KeptRecord?] = []
    private var setups: [[KeptRecord]] = []
    /// Sessions whose initializer ended an executor of this kind, with the error text for their attempts.
    private var broken: [SessionID: (kind: ExecutorKind, words: String, pause: Interval, until: Instant)] =
        [:]

    init(executors: Int) { rows = Definitions(executors: executors) }

    var openSessions: [SessionID] { rows.openSessions }

    var sessionCount: Int { rows.sessionCount }
    func isOpen(_ id: SessionID) -> Bool { rows.isOpen(id) }
    mutating func session(_ id: SessionID) -> SessionRow { rows.session(id) }
    func session(of function: FunctionRow) -> SessionRow { rows.session(of: function) }
    mutating func retain(_ row: FunctionRow) { rows.retain(row) }
    mutating func release(_ row: FunctionRow) { rows.release(row) }
    mutating func started(_ executor: ExecutorIndex) { rows.started(executor) }
    mutating func forget(_ number: UInt32, in session: SessionID) { rows.forget(number, in: session) }

    mutating func row(of number: UInt32, in session: SessionID, add: () -> FunctionRow) -> FunctionRow {
        rows.row(of: number, in: session, add: add)
    }

    mutating func define(_ row: FunctionRow, by record: KeptRecord) {
        rows.define(row)
        while row >= functions.count { functions.append(nil) }
        functions[Int(row)] = record
    }

    /// Whether this initializer is one that is kept, and that a new scheduler has now sent again.
    mutating func repeats(_ setup: KeptRecord, of row: SessionRow) -> Bool {
        guard row < setups.count,
            let number = setups[Int(row)].firstIndex(where: { $0.isExpectedAgain && $0.bytes == setup.bytes })
        else { return false }
        setups[Int(row)][number].isExpectedAgain = false
        return true
    }

    mutating func addSetup(_ setup: KeptRecord, calling function: FunctionRow, to row: SessionRow) {
        while row >= setups.count { setups.append([]) }
        rows.addSetup(calling: function, session: row)
        setups[Int(row)].append(setup)
    }

    /// Whether the session has a setup besides Isthmus's own.
    mutating func hasInitializer(_ id: SessionID) -> Bool {
        guard isOpen(id) else { return false }
        let row = session(id)
        guard row < setups.count else { return false }
        return setups[Int(row)].indices.contains { number in
            let function = rows.function(ofSetup: number, in: row)
            return function >= functions.count || functions[Int(function)]?.definesOwnSetup != true
        }
    }

    /// A number that equal calls of an initializer share; nil unless it is a Swift function.
    func number(ofSwiftInitializer row: FunctionRow, calledWith setup: KeptRecord) -> UInt64? {
        guard row < functions.count, let function = functions[Int(row)], function.functionKind == .swift
        else { return nil }
        var hasher = Hasher()
        // Both begin with the header, the session and the function's number. Large arguments are not among
        // the bytes, so the session stands for them.
        hasher.combine(function.bytes.dropFirst(20))
        hasher.combine(setup.bytes.dropFirst(setup.attachments > 0 ? 0 : 20))
        return UInt64(truncatingIfNeeded: hasher.finalize())
    }

    func bringsCode(_ row: FunctionRow) -> Bool {
        row < functions.count && functions[Int(row)]?.definesCodeSetup == true
    }

    /// A new scheduler sends the initializers again, and executors must not run them again.
    mutating func expectSetupsAgain() {
        for row in setups.indices {
            for number in setups[row].indices { setups[row][number].isExpectedAgain = true }
        }
    }

    /// Writes what an executor lacks for an attempt that calls this function.
    /// - Parameter folder: that of the process for shipped files.
    mutating func writeNeeds(
        of function: FunctionRow, to process: ExecutorProcess, isActorCall: @autoclosure () -> Bool,
        folder: @autoclosure () -> String
    ) {
        rows.needs(of: function, at: process.index, into: &needs)
        if needs.isEmpty { return }
        var (row, numbers) = (SessionRow?.none, [Int]())
        for need in needs {
            switch need {
            case .function(let row):
                if row < functions.count { functions[Int(row)]?.write(to: &process.output) }
                if row == function { LoadingAttempts.define(name(of: row), in: process) }
            case .setup(let session, let number):
                // The initializers of an actor's callers must not change its process.
                guard !isActorCall(), isWanted(rows.function(ofSetup: number, in: session), by: process.kind)
                else { continue }
                row = session
                numbers.append(number)
            }
        }
        needs.removeAll(keepingCapacity: true)
        if let row { Self.write(numbers, of: setups[Int(row)], to: process, folder: folder) }
    }

    func name(of function: FunctionRow) -> LoadingAttempts.Function {
        let (session, number) = rows.id(of: function)
        return LoadingAttempts.Function(session: session, number: number)
    }

    /// A Python executor gets the code first, so that no initializer imports an earlier version. An attempt
    /// from before a restart runs in the earlier environment, which must not get the later files.
    private static func write(
        _ numbers: [Int], of setups: [KeptRecord], to process: ExecutorProcess, folder: () -> String
    ) {
        let isPython = process.kind == .python
        let last = setups.lastIndex { $0.environment == process.environment } ?? .max
        let code = numbers.filter { isPython && setups[$0].environment != nil && $0 <= last }
        for number in code { setups[number].write(to: &process.output) }
        if let number = code.last {
            setups[number].write(calledWith: CodeSetup.completion(folder: folder()), to: process)
        }
        for number in numbers where !isPython || setups[number].environment == nil {
            setups[number].write(to: &process.output)
        }
    }

    /// Whether executors of this kind get the setups with this function. Function 0 is always a Python
    /// function. An executor gets the code and the initializer of the other language too, for the tasks
    /// that its functions submit.
    private func isWanted(_ row: FunctionRow, by kind: ExecutorKind) -> Bool {
        guard row < functions.count, let definition = functions[Int(row)] else { return kind == .python }
        switch (kind, definition.functionKind) {
        case (.swift, .python): return definition.definesCodeSetup || !definition.definesOwnSetup
        case (.python, .swift): return true
        default: return definition.functionKind == kind
        }
    }

    mutating func forget(_ session: SessionID) {
        rows.forget(session)
        broken[session] = nil
    }

    mutating func forgetAll() {
        rows.forgetAll()
        broken = [:]
    }

    /// What no attempt needs any more, since the last call.
    mutating func takeRemovals() -> [Definitions.Removal] {
        if !removals.isEmpty { removals.removeAll(keepingCapacity: true) }
        rows.takeRemovals(into: &removals)
        for case .functionGone(let row) in removals where row < functions.count { functions[Int(row)] = nil }
        for case .sessionGone(let row) in removals where row < setups.count { setups[Int(row)] = [] }
        return removals
    }

    // MARK: Broken sessions

    /// Marks a session as broken for one kind of executor, because each further attempt would cost another
    /// executor. The cause may pass, so the session is tried again, each time after twice the pause.
    mutating func breakSession(
        _ session: SessionID, _ kind: ExecutorKind, because words: String, now: Instant
    ) {
        guard whyBroken(session, kind, now: now) == nil else { return }
        let pause = broken[session].map { $0.pause * 2 } ?? Limits.environmentFailureKept
        broken[session] = (kind, words, pause, now + pause)
    }

    /// Why no attempt of this kind can run in a session; nil if it can.
    func whyBroken(_ session: SessionID, _ kind: ExecutorKind, now: Instant) -> String? {
        guard !broken.isEmpty, let broken = broken[session], broken.kind == kind, now < broken.until else {
            return nil
        }
        return broken.words
    }
}
