import Posix
import TaskModel
internal import ZeroMQ

/// Handles libzmq's events for a listening tcp socket, and pauses it when the system refuses to open
/// connections.
///
/// libzmq would try to accept again immediately, without end. Therefore the socket stops listening for a
/// while. Peers that want to connect keep trying.
final class KeyedListener {
    private let channel: SocketChannel
    private let endpoint: String
    private var monitor: SocketMonitor
    /// When to listen again; `distantFuture` while the socket is listening.
    private var resumes = Instant.distantFuture

    init(_ channel: SocketChannel, context: Context) throws {
        self.channel = channel
        endpoint = channel.socket.lastEndpoint
        monitor = try SocketMonitor(of: channel.socket, name: "\(randomUInt64())", context: context)
    }

    deinit { monitor.stop(channel.socket) }

    var descriptor: Int32 { monitor.descriptor }
    var wakeUp: Instant { resumes }

    func endTurn(now: Instant, _ reserve: DescriptorReserve, _ tell: (AdmissionFailure) -> Void) {
        while let event = monitor.next() {
            switch event {
            case .handshakeFailed: tell(.handshakeFailed(at: endpoint))
            case .acceptFailed: pause(now, reserve, tell)
            // Peers that look for the leader do so whenever a scheduler is slow to answer.
            case .handshakeAbandoned: continue
            // Rejected keys are reported by the allow-list, which knows their origin. The rest needs no
            // action.
            case .keyRefused, .connected, .disconnected, .retried: continue
            }
        }
        guard now >= resumes else { return }
        // Without descriptors for the control API, no peer is admitted.
        let listens = reserve.refill() && (try? channel.socket.bind(endpoint)) != nil
        resumes = listens ? .distantFuture : now + Limits.listenPause
    }

    private func pause(_ now: Instant, _ reserve: DescriptorReserve, _ tell: (AdmissionFailure) -> Void) {
        // Many such events arrive for a single pause.
        guard resumes == .distantFuture, (try? channel.socket.unbind(endpoint)) != nil else { return }
        resumes = now + Limits.listenPause
        reserve.release()
        tell(.noDescriptors(at: endpoint))
    }
}
