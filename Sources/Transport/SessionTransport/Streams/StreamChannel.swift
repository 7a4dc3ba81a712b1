internal import DequeModule
package import Posix
package import TaskModel
package import ZeroMQ

/// Whom a `StreamChannel` serves, and within which limits.
package struct PortRules {
    package enum Access {
        /// On a Unix socket, the kernel names the user.
        case sameUser(connectionsMax: Int, stallTimeout: Interval)
        case curve(CurveKeys)
        /// The owner of the channel calls `trust` when a message has proved a key.
        case provedByMessage
    }

    var access: Access
    let messageBytesMax: Int
    /// Messages that wait for one peer. Further ones are not sent.
    let unsentMessagesMax: Int
    var handshakeTimeout = Limits.strangerTimeMax

    package init(_ access: Access, messageBytesMax: Int, unsentMessagesMax: Int) {
        (self.access, self.messageBytesMax) = (access, messageBytesMax)
        self.unsentMessagesMax = unsentMessagesMax
    }
}

/// Every port that speaks ZMTP, with its connections. The loop reads and writes them itself, so that messages
/// do not pass through another thread, and so that it can limit what `Strangers` cost.
///
/// Each turn reads each ready connection only once, so no peer can keep the loop from the others.
package final class StreamChannel: Channel {
    private final class ListeningSocket {
        let descriptor: FileDescriptor
        init(_ descriptor: consuming FileDescriptor) { self.descriptor = descriptor }
    }

    private var rules: PortRules
    private var listeners: [ListeningSocket] = []
    private var strangers = Strangers<UInt32, String>(descriptorsMax: Machine.descriptorsMax)
    /// Called with the address of each stranger that is closed for what it has sent.
    var whenRefused: (ZmtpFault, _ host: String) -> Void = { _, _ in }
    private var poller: Poller
    private var input = StreamInput()
    private var streams: [UInt32: ZmtpStream] = [:]
    /// Peers are numbered in the order in which they connect.
    private var lastPeer: UInt32 = 0
    /// The connection whose bytes are in `input`.
    private var current: (peer: UInt32, stream: ZmtpStream)?

    /// The connections that the poller has reported, and how many of them were handled.
    private var ready: [Poller.Ready] = []
    private var done = 0
    private var wasPolled = false

    /// The processes of clients whose connections have ended.
    private var lostClients: [UInt32: Int32] = [:]

    /// Connections that were not trusted when last checked, and their deadlines.
    private var greeting = Deque<(peer: UInt32, deadline: Instant)>()
    /// Connections with pending data, and when to check if their peers read it.
    private var blocked: [UInt32] = []
    private var stallCheck = Instant.distantFuture
    /// No connections are accepted before this time.
    private var acceptResumes = Instant.distantFuture
    /// Whether the system had no descriptor for the last connection.
    private var needsReserve = false
    /// The reserve that must be refilled before connections are accepted again.
    private var reserve: DescriptorReserve?

    /// Smaller tokens are peers.
    private static let firstListenerToken: UInt64 = 1 << 32
    /// Fewer than one poll reports, so that a flood cannot displace connections faster than they are read.
    private static let acceptsPerTurnMax = 16

    package init(_ rules: PortRules) throws(PosixError) {
        self.rules = rules
        poller = try Poller()
        if !isLocal { Heap.reuseBlocks(upTo: Limits.transferHeapBytes) }
    }

    deinit { linger(Array(streams.values)) }

    package var descriptor: Int32 { poller.rawValue }

    // The descriptor stays readable until everything has been read.
    package var hasInput: Bool { current != nil || done < ready.count }

    package var wakeUp: Instant { min(greeting.first?.deadline ?? .distantFuture, stallCheck, acceptResumes) }

    package var attachedBytesMax: Int { isLocal ? .max : Limits.pieceBytesMax }

    private var isLocal: Bool { stallTimeout != nil }

    /// Nil over TCP, where the kernel ends a connection whose peer takes nothing.
    private var stallTimeout: Interval? {
        if case .sameUser(_, let timeout) = rules.access { timeout } else { nil }
    }

    // MARK: Receiving

    package func receive() -> RawFrame? {
        while true {
            if let (peer, stream) = current {
                if let frame = take(from: stream, peer) { return frame }
                current = nil
            }
            guard readNext() else { return nil }
        }
    }

    /// The next message in the bytes that were read; nil if they are used up.
    private func take(from stream: ZmtpStream, _ peer: UInt32) -> RawFrame? {
        do {
            while true {
                switch try input.next(of: stream) {
                case .hungry: return nil
                case .message where stream.isRevoked: _ = stream.reader.takeMessage(from: peer)
                case .message: return stream.reader.takeMessage(from: peer)
                case .handshake(let answer):
                    stream.sendHandshake(answer)
                    if stream.reader.allowance == nil { strangers.remove(peer) }
                    watch(stream, peer)
                case .ping(let body):
                    stream.answer(body)
                    watch(stream, peer)
                }
            }
        } catch {
            // An error affects only the peer that sent the bytes.
            if error == .unknownKey { stream.sendHandshake(Zmtp.keyRefusal) }
            if let host = stream.host, stream.reader.allowance != nil { whenRefused(error, host) }
            close(peer)
            return nil
        }
    }

    /// Reads the next ready connection. Returns false if this turn has found no further one.
    private func readNext() -> Bool {
        while true {
            if done == ready.count {
                guard !wasPolled else { return false }
                wasPolled = true
                poll()
                if ready.isEmpty { return false }
            }
            let found = ready[done]
            done += 1
            if found.token >= Self.firstListenerToken {
                accept(at: listeners[Int(found.token - Self.firstListenerToken)])
                continue
            }
            let peer = UInt32(truncatingIfNeeded: found.token)
            guard let stream = streams[peer] else { continue }
            if found.readiness.contains(.writable) {
                stream.flush()
                watch(stream, peer)
            }
            // There is nothing to read from a connection that is only writable.
            if found.readiness.subtracting(.writable).isEmpty { continue }
            switch input.read(from: stream) {
            case .some:
                stream.reads += 1
                current = (peer, stream)
                return true
            case .nothing: continue
            case .ended: close(peer)
            }
        }
    }

    private func poll() {
        // Assign a new array instead of emptying this one, so that the poller can reuse the storage.
        ready = []
        done = 0
        // This only fails for a closed poller, and this one is open.
        ready = (try? poller.wait(until: .origin, now: .origin)) ?? []
    }

    // MARK: Connections

    /// The caller has claimed the path and made its directory private.
    func listen(path: String) throws(PosixError) {
        let socket = try UnixListener(path: path, backlog: Int32(Limits.connectionBacklog))
        try listen(FileDescriptor(owning: socket.release()))
    }

    /// Returns the numeric address, with the port that the system has chosen for 0.
    package func listen(host: String, port: UInt16) throws(PosixError) -> Address {
        let socket = try FileDescriptor.listening(atHost: host, port: port)
        let bound = try tcpAddress(of: socket.rawValue, peer: false)
        try listen(socket)
        return .tcp(host: bound.host, port: bound.port)
    }

    private func listen(_ socket: consuming FileDescriptor) throws(PosixError) {
        try poller.watch(socket.rawValue, token: Self.firstListenerToken + UInt64(listeners.count))
        listeners.append(ListeningSocket(socket))
    }

    private func watchListeners(for interest: Poller.Readiness) {
        for (token, listener) in zip(Self.firstListenerToken..., listeners) {
            // This only fails for a descriptor that is not watched.
            try? poller.change(listener.descriptor.rawValue, to: interest, token: token)
        }
    }

    /// Begins to connect to a port without CURVE, and returns the number of that peer.
    package func connect(host: String, port: UInt16) throws(PosixError) -> UInt32 {
        let socket = try FileDescriptor.connecting(toHost: host, port: port)
        return try add(ZmtpStream(socket, as: .dealer, messageBytesMax: rules.messageBytesMax, host: host))
    }

    private func accept(at listener: ListeningSocket) {
        do {
            for _ in 0..<(isLocal ? Limits.framesPerTurnMax : Self.acceptsPerTurnMax) {
                guard let descriptor = try listener.descriptor.accept() else { return }
                // A connection that has ended meanwhile, or cannot be watched, is closed.
                try? admit(descriptor)
            }
        } catch {
            // The system has no descriptors left. The poller would report the same connection again and
            // again.
            watchListeners(for: [])
            acceptResumes = MonotonicClock.now + Limits.acceptPause
            needsReserve = true
        }
    }

    /// Releases the reserve for other uses if the system has run out of descriptors. Returns true if that
    /// has just happened.
    func releaseReserveIfNeeded(_ reserve: DescriptorReserve) -> Bool {
        guard needsReserve, self.reserve == nil else { return false }
        reserve.release()
        self.reserve = reserve
        return true
    }

    private func admit(_ descriptor: consuming FileDescriptor) throws(PosixError) {
        let peer: UInt32
        if case .sameUser(let connectionsMax, _) = rules.access {
            // The directory already keeps other users out. This check also excludes a process that was handed
            // the socket by mistake.
            let (user, process) = try descriptor.peer()
            guard streams.count < connectionsMax, user == CurrentUser.id || user == 0 else { return }
            let stream = ZmtpStream(descriptor, as: .router, messageBytesMax: rules.messageBytesMax)
            stream.process = process
            peer = try add(stream)
        } else {
            let host = try tcpAddress(of: descriptor.rawValue, peer: true).host
            let curve: CurveServer? =
                if case .curve(let keys) = rules.access { CurveServer(keys) } else { nil }
            let stream = ZmtpStream(
                descriptor, as: .router, messageBytesMax: rules.messageBytesMax, host: host, curve: curve)
            stream.reader.allowance = Limits.strangerBytesMax
            peer = try add(stream)
            if let displaced = strangers.add(peer, from: host) { close(displaced) }
        }
        greeting.append((peer, MonotonicClock.now + rules.handshakeTimeout))
    }

    private func add(_ stream: ZmtpStream) throws(PosixError) -> UInt32 {
        // Strangers can make the numbers wrap around.
        repeat { lastPeer &+= 1 } while streams[lastPeer] != nil
        try poller.watch(stream.descriptor.rawValue, token: UInt64(lastPeer))
        streams[lastPeer] = stream
        watch(stream, lastPeer)
        return lastPeer
    }

    /// The peer has proved a key, so the limits of a stranger end.
    package func trust(_ peer: UInt32) {
        if let stream = streams[peer] { stream.reader.allowance = nil }
        strangers.remove(peer)
    }

    /// Replaces the keys of a port with CURVE. The connections of revoked keys deliver nothing more. They are
    /// closed with the delay of a stranger, because a reset could overtake the reason that was sent to them.
    func use(_ keys: CurveKeys, revoking revoked: Set<String>, now: Instant) {
        rules.access = .curve(keys)
        for (peer, stream) in streams {
            guard let curve = stream.reader.curve else { continue }
            curve.keys = keys
            guard let key = curve.peerKey, revoked.contains(key) else { continue }
            stream.isRevoked = true
            greeting.append((peer, now + rules.handshakeTimeout))
        }
    }

    /// Nil if the connection has ended. `reads` changes whenever bytes arrive.
    package func state(of peer: UInt32) -> (isReady: Bool, isBlocked: Bool, reads: Int)? {
        streams[peer].map { ($0.isReady, $0.isBlocked, $0.reads) }
    }

    func stream(of peer: UInt32) -> ZmtpStream? { streams[peer] }

    package func close(_ peer: UInt32) {
        guard let stream = streams.removeValue(forKey: peer) else { return }
        if current?.peer == peer {
            input.discard()
            current = nil
        }
        strangers.remove(peer)
        try? poller.unwatch(stream.descriptor.rawValue)
        // Sessions ask for the process of an admitted client when they notice the loss.
        if stream.isExempt { lostClients[peer] = stream.process }
    }

    package func hasProcessEnded(_ peer: UInt32) -> Bool {
        guard let process = lostClients.removeValue(forKey: peer), process > 0 else { return false }
        return hasEnded(process)
    }

    /// Tells the poller to wait for writability only while data is pending.
    private func watch(_ stream: ZmtpStream, _ peer: UInt32) {
        guard stream.isBlocked != stream.isWatchedForWriting else { return }
        stream.isWatchedForWriting = stream.isBlocked
        let interest: Poller.Readiness = stream.isBlocked ? [.readable, .writable] : .readable
        try? poller.change(stream.descriptor.rawValue, to: interest, token: UInt64(peer))
        guard stream.isBlocked, let stallTimeout else { return }
        stream.lastProgress = MonotonicClock.now
        stallCheck = min(stallCheck, stream.lastProgress + stallTimeout)
        guard !stream.isSuspect else { return }
        stream.isSuspect = true
        blocked.append(peer)
    }

    // MARK: Sending

    package func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?)
        -> Socket.Sent
    {
        guard let peer, let stream = streams[peer], stream.reader.allowance == nil else {
            return .unreachable
        }
        let sent = stream.send(frame, attachments, messagesMax: rules.unsentMessagesMax)
        watch(stream, peer)
        return sent
    }

    /// Sends a message with the same frame for each attachment, in one packet as far as they fit.
    package func send(_ frame: borrowing Message, withEach attachments: [MessagePart], to peer: UInt32) {
        guard let stream = streams[peer] else { return }
        stream.isGathering = true
        for part in attachments { _ = stream.send(frame, [part], messagesMax: rules.unsentMessagesMax) }
        stream.isGathering = false
        stream.flush()
        watch(stream, peer)
    }

    package func exemptFromStallTimeout(_ peer: UInt32, _ isExempt: Bool) {
        streams[peer]?.isExempt = isExempt
    }

    // MARK: Turns

    package func endTurn(now: Instant) {
        wasPolled = false
        while let (peer, deadline) = greeting.first {
            if let stream = streams[peer],
                !stream.isReady || stream.reader.allowance != nil || stream.isRevoked
            {
                guard now >= deadline else { break }
                close(peer)
            }
            greeting.removeFirst()
        }
        if now >= stallCheck, let stallTimeout { closeStalled(after: stallTimeout, now) }
        if now >= acceptResumes {
            // Without descriptors for the control API, no peer is admitted.
            let hasRoom = reserve?.refill() ?? true
            acceptResumes = hasRoom ? .distantFuture : now + Limits.acceptPause
            if hasRoom {
                watchListeners(for: .readable)
                needsReserve = false
                reserve = nil
            }
        }
    }

    private func closeStalled(after stallTimeout: Interval, _ now: Instant) {
        stallCheck = .distantFuture
        blocked.removeAll { peer in
            guard let stream = streams[peer] else { return true }
            stream.isSuspect = stream.isBlocked
            guard stream.isBlocked else { return true }
            let end = (stream.isExempt ? now : stream.lastProgress) + stallTimeout
            if now >= end {
                close(peer)
                return true
            }
            stallCheck = min(stallCheck, end)
            return false
        }
    }
}
