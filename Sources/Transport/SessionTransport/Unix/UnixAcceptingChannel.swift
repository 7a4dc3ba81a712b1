internal import DequeModule
import Posix
import TaskModel
internal import ZeroMQ

/// The listening end of an `ipc` address. The loop reads and writes the connections itself, so that messages
/// do not pass through another thread, as they would with libzmq.
///
/// Each turn reads each ready connection only once, so no peer can keep the loop from the others.
final class UnixAcceptingChannel: Channel {
    private let configuration: AcceptorConfiguration
    private let listener: UnixListener
    private var poller: Poller
    private var input = StreamInput()
    private var streams: [UInt32: UnixStream] = [:]
    /// Peers are numbered in the order in which they connect.
    private var lastPeer: UInt32 = 0
    /// The connection whose bytes are in `input`.
    private var current: (peer: UInt32, stream: UnixStream)?

    /// The connections that the poller has reported, and how many of them were handled.
    private var ready: [Poller.Ready] = []
    private var done = 0
    private var wasPolled = false

    /// The processes of clients whose connections have ended.
    private var lostClients: [UInt32: Int32] = [:]

    /// Connections that had not completed their handshake when last checked, and their deadlines.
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

    private static let listenerToken = UInt64.max

    /// The caller has claimed the path and made its directory private.
    init(listeningAt path: String, _ configuration: AcceptorConfiguration) throws(PosixError) {
        self.configuration = configuration
        listener = try UnixListener(path: path, backlog: Int32(Limits.connectionBacklog))
        poller = try Poller()
        try poller.watch(listener.rawValue, token: Self.listenerToken)
    }

    deinit { linger(Array(streams.values)) }

    var descriptor: Int32 { poller.rawValue }

    // The descriptor stays readable until everything has been read.
    var hasInput: Bool { current != nil || done < ready.count }

    var wakeUp: Instant { min(greeting.first?.deadline ?? .distantFuture, stallCheck, acceptResumes) }

    private var connectionsMax: Int { configuration.sessionsMax * Limits.connectionsPerSessionMax }

    // MARK: Receiving

    func receive() -> RawFrame? {
        while true {
            if let (peer, stream) = current {
                if let frame = take(from: stream, peer) { return frame }
                current = nil
            }
            guard readNext() else { return nil }
        }
    }

    /// The next message in the bytes that were read; nil if they are used up.
    private func take(from stream: UnixStream, _ peer: UInt32) -> RawFrame? {
        do {
            while true {
                switch try input.next(of: stream) {
                case .hungry: return nil
                case .message: return stream.reader.takeMessage(from: peer)
                case .ready:
                    stream.becomeReady()
                    watch(stream, peer)
                case .ping(let body):
                    stream.answer(body)
                    watch(stream, peer)
                }
            }
        } catch {
            // An error affects only the peer that sent the bytes.
            input.discard()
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
            if found.token == Self.listenerToken {
                accept()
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

    private func accept() {
        do {
            for _ in 0..<Limits.framesPerTurnMax {
                guard let descriptor = try listener.accept() else { return }
                admit(descriptor)
            }
        } catch {
            // The system has no descriptors left. The poller would report the same connection again and
            // again.
            try? poller.unwatch(listener.rawValue)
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

    /// The directory already keeps other users out. This check also excludes a process that was handed the
    /// socket by mistake.
    private func admit(_ descriptor: consuming FileDescriptor) {
        guard streams.count < connectionsMax, let (user, process) = try? descriptor.peer(),
            user == CurrentUser.id || user == 0
        else { return }
        lastPeer &+= 1
        guard (try? poller.watch(descriptor.rawValue, token: UInt64(lastPeer))) != nil else { return }
        let stream = UnixStream(descriptor, as: .router, messageBytesMax: Limits.messageBytesMax)
        stream.process = process
        streams[lastPeer] = stream
        greeting.append((lastPeer, MonotonicClock.now + configuration.handshakeTimeout))
    }

    private func close(_ peer: UInt32) {
        guard let stream = streams.removeValue(forKey: peer) else { return }
        try? poller.unwatch(stream.descriptor.rawValue)
        // Sessions ask for the process of an admitted client when they notice the loss.
        if stream.isExempt { lostClients[peer] = stream.process }
    }

    func hasProcessEnded(_ peer: UInt32) -> Bool {
        guard let process = lostClients.removeValue(forKey: peer), process > 0 else { return false }
        return hasEnded(process)
    }

    /// Tells the poller to wait for writability only while data is pending.
    private func watch(_ stream: UnixStream, _ peer: UInt32) {
        guard stream.isBlocked != stream.isWatchedForWriting else { return }
        stream.isWatchedForWriting = stream.isBlocked
        let interest: Poller.Readiness = stream.isBlocked ? [.readable, .writable] : .readable
        try? poller.change(stream.descriptor.rawValue, to: interest, token: UInt64(peer))
        guard stream.isBlocked else { return }
        stream.lastProgress = MonotonicClock.now
        stallCheck = min(stallCheck, stream.lastProgress + configuration.stallTimeout)
        guard !stream.isSuspect else { return }
        stream.isSuspect = true
        blocked.append(peer)
    }

    // MARK: Sending

    func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent {
        guard let peer, let stream = streams[peer] else { return .unreachable }
        // Twice the number of frames that a session may have unacknowledged. Only a peer that never reads
        // can reach it, and its session ends before that. Nothing is lost, because sessions keep what they
        // send.
        let sent = stream.send(frame, attachments, messagesMax: Limits.unacknowledgedFramesMax * 2)
        watch(stream, peer)
        return sent
    }

    func exemptFromStallTimeout(_ peer: UInt32, _ isExempt: Bool) { streams[peer]?.isExempt = isExempt }

    // MARK: Turns

    func endTurn(now: Instant) {
        wasPolled = false
        while let (peer, deadline) = greeting.first {
            if let stream = streams[peer], !stream.isReady {
                guard now >= deadline else { break }
                close(peer)
            }
            greeting.removeFirst()
        }
        if now >= stallCheck { closeStalled(now) }
        if now >= acceptResumes {
            // Without descriptors for the control API, no peer is admitted.
            let hasRoom = reserve?.refill() ?? true
            let isWatched =
                hasRoom && (try? poller.watch(listener.rawValue, token: Self.listenerToken)) != nil
            acceptResumes = isWatched ? .distantFuture : now + Limits.acceptPause
            if isWatched {
                needsReserve = false
                reserve = nil
            }
        }
    }

    private func closeStalled(_ now: Instant) {
        stallCheck = .distantFuture
        blocked.removeAll { peer in
            guard let stream = streams[peer] else { return true }
            stream.isSuspect = stream.isBlocked
            guard stream.isBlocked else { return true }
            let end = (stream.isExempt ? now : stream.lastProgress) + configuration.stallTimeout
            if now >= end {
                close(peer)
                return true
            }
            stallCheck = min(stallCheck, end)
            return false
        }
    }
}
