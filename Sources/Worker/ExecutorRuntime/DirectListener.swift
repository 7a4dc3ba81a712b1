internal import Posix
internal import TaskModel
internal import Wire

/// The sockets through which an actor gets direct calls: the listener, the scheduler's permit, and a
/// connection for each caller.
///
/// Unchecked because it is only used under the lock of the channel's state.
final class DirectListener: @unchecked Sendable {
    final class Connection {
        let socket: PacketSocket
        /// Nil until it has shown the key.
        fileprivate(set) var session: SessionID?
        fileprivate var lastSequence: UInt64 = 0
        /// Those of its last call.
        fileprivate(set) var limits = DirectLimits.call

        fileprivate init(_ socket: PacketSocket) { self.socket = socket }
    }

    enum Message {
        case call(ReceivedAttempt)
        /// The caller has made another call, or is gone.
        case hurry
    }

    static let workerToken = UInt64.max
    private static let listenerToken = UInt64.max - 1

    let address: DirectAddress
    /// The session of the worker, as the scheduler knows it.
    private(set) var worker = SessionID(0)
    private(set) var isRevoked = false
    /// Whether a task has closed the descriptors, whose numbers may be its own by now.
    private(set) var isBroken = false
    private let host: AttemptID
    private var listener: UnixListener?
    private var poller: Poller
    private var permit: Connection?
    private var connections: [Connection?] = []
    private var buffer = [UInt8](repeating: 0, count: Limits.directBatchMessageBytesMax)

    /// - Parameter worker: its socket, so that the runner waits for all input with one system call.
    init(host: AttemptID, worker: Int32) throws(PosixError) {
        func randomDigits() -> [UInt8] {
            let digits = Array("0123456789abcdef".utf8)
            return (0..<DirectAddress.partBytes).map { _ in digits[Int(randomUInt64() % 16)] }
        }
        let address = DirectAddress(name: randomDigits(), key: randomDigits())
        let listener = try UnixListener(abstractName: address.abstractName, backlog: 64, hasPackets: true)
        let poller = try Poller()
        try poller.watch(listener.rawValue, token: Self.listenerToken)
        try poller.watch(worker, token: Self.workerToken)
        (self.host, self.address) = (host, address)
        self.listener = consume listener
        self.poller = poller
    }

    /// Readable while `poll` has something to do, or the worker has sent something.
    var descriptor: Int32 { poller.rawValue }

    /// Passes on the messages that have arrived, until `take` returns false.
    /// - Parameter known: the only token that is ready, if the caller has just found that out.
    func poll(_ known: UInt64?, _ take: (Message, Connection) -> Bool) {
        if let known {
            _ = handle(known, take)
            return
        }
        guard !isBroken, let ready = try? poller.wait(until: .origin, now: .origin) else {
            isBroken = true
            return
        }
        // The poller keeps its order, so the first caller would always win.
        let first = ready.count > 1 ? Int.random(in: ready.indices) : 0
        for position in ready.indices {
            guard handle(ready[(first + position) % ready.count].token, take) else { return }
        }
    }

    private func handle(_ token: UInt64, _ take: (Message, Connection) -> Bool) -> Bool {
        if token == Self.listenerToken { accept() }
        guard token < connections.count, let connection = connections[Int(token)],
            let message = receive(from: connection)
        else { return true }
        return take(message, connection)
    }

    /// Ask after reading a call: a permit that was revoked before the call was sent then shows that.
    func checkPermit() -> Bool {
        guard let permit, !isRevoked else { return false }
        if permit.socket.receive(into: &buffer) != .wouldBlock { isRevoked = true }
        return !isRevoked
    }

    func answer(_ call: Assignment, mayHaveBegun: Bool, to connection: Connection) {
        let end = DirectEnd(call, worker: worker, mayHaveBegun: mayHaveBegun)
        if !connection.socket.send(end.record) { remove(connection) }
    }

    /// Ensures that no call of this session up to `sequence` is read any more.
    func disconnect(_ session: SessionID, unlessItHasSent sequence: UInt64 = .max) {
        accept()
        for case let connection? in connections {
            if connection.session == nil { greet(connection) }
            if connection.session == session, connection.lastSequence < sequence { close(connection) }
        }
    }

    /// Closes all but the permit, which stays until this object is freed.
    func closeCallers() {
        accept()
        stopListening()
        for case let connection? in connections {
            if connection === permit { remove(connection) } else { close(connection) }
        }
    }

    private func accept() {
        for _ in 0..<Limits.directConnectionsMax where listener != nil {
            do {
                guard let accepted = try listener!.accept() else { return }
                add(accepted)
            } catch {
                // Without a free descriptor, it would stay readable. New callers go through the scheduler.
                stopListening()
            }
        }
    }

    private func stopListening() {
        // It fails only if a task has closed the descriptor.
        if let listener = listener.take() { try? poller.unwatch(listener.rawValue) }
    }

    private func add(_ accepted: consuming FileDescriptor) {
        let place = connections.firstIndex { $0 == nil } ?? connections.count
        // A caller that is turned away goes through the scheduler.
        guard let socket = try? PacketSocket(accepted), place < Limits.directConnectionsMax,
            (try? poller.watch(socket.rawValue, token: UInt64(place))) != nil
        else { return }
        let connection = Connection(socket)
        if place == connections.count { connections.append(nil) }
        connections[place] = connection
        greet(connection)
    }

    private func greet(_ connection: Connection) {
        let received = connection.socket.receive(into: &buffer)
        if received == .wouldBlock { return }
        guard case .bytes(let count) = received,
            let sender = address.sender(ofHello: Array(buffer[..<count])),
            !sender.isPermit || permit == nil
        else { return remove(connection) }
        connection.session = sender.session
        if sender.isPermit { (permit, worker) = (connection, sender.session) }
    }

    private func receive(from connection: Connection) -> Message? {
        if connection.session == nil { greet(connection) }
        if connection === permit { _ = checkPermit() }
        guard connection.session != nil, connection !== permit else { return nil }
        switch connection.socket.receive(into: &buffer) {
        case .wouldBlock: return nil
        case .bytes(1): return .hurry
        case .bytes(let count): if let call = call(count, of: connection) { return .call(call) }
        case .endOfFile: break
        }
        remove(connection)
        return .hurry
    }

    /// Nil if the message in the buffer is no new call of this caller.
    private func call(_ count: Int, of connection: Connection) -> ReceivedAttempt? {
        guard count > Record.headerBytes, buffer[0] == RecordType.assign.rawValue else { return nil }
        let body = Array(buffer[Record.headerBytes..<count])
        let record = ReceivedRecord(type: .assign, flags: 0, body: body, attachments: [])
        guard case .attempt(let call)? = try? record.work(), call.assignment.host == host,
            call.attempt.task.session == connection.session, call.attempt.number == 1,
            call.attempt.task.sequence > connection.lastSequence, call.arguments.view.form == .inline,
            call.dependencies.isEmpty
        else { return nil }
        connection.lastSequence = call.attempt.task.sequence
        connection.limits = DirectLimits(code: buffer[1])
        return call
    }

    /// Returns a call that is on its way, so that its caller need not doubt whether it has begun.
    private func close(_ connection: Connection) {
        connection.socket.endInput()
        while connections.contains(where: { $0 === connection }), let message = receive(from: connection) {
            if case .call(let call) = message { answer(call.assignment, mayHaveBegun: false, to: connection) }
        }
        remove(connection)
    }

    private func remove(_ connection: Connection) {
        guard let place = connections.firstIndex(where: { $0 === connection }) else { return }
        // It fails only if a task has closed the descriptor.
        try? poller.unwatch(connection.socket.rawValue)
        connections[place] = nil
    }
}
