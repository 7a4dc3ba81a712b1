import Posix
import Synchronization
import TaskModel

extension Limits {
    /// After this time, the next address of a name is tried. It allows for one lost SYN.
    static let namedConnectTimeout = Interval.seconds(2)
}

/// Tries the addresses of a scheduler's host name in turn, and stays with the one that answers.
///
/// libzmq uses only the first address of one family. So a round begins with the name, of which libzmq takes
/// the first IPv4 address, and goes on with all addresses that a thread has looked up meanwhile. The loop of
/// the connector never waits for DNS. `python/src/isthmus/_transport/host_name.py` has the same rule.
final class HostName: Sendable {
    private struct State {
        var last: String
        var hasAnswered = false
        var untried: [String] = []
        var isLookingUp = false
    }

    private let name: String
    private let port: UInt16
    private let state: Mutex<State>

    /// Nil unless this is a tcp address with a name.
    init?(of address: Address) {
        guard case .tcp(let host, let port) = address, !host.contains(":"), addressFamily(of: host) == nil
        else { return nil }
        name = host
        self.port = port
        state = Mutex(State(last: host))
    }

    /// Where the next connection goes.
    func next() -> Address {
        let (host, looksUp) = state.withLock { state in
            if !state.hasAnswered { state.last = state.untried.isEmpty ? name : state.untried.removeFirst() }
            state.hasAnswered = false
            let looksUp = state.last == name && !state.isLookingUp
            if looksUp { state.isLookingUp = true }
            return (state.last, looksUp)
        }
        if looksUp { lookUp() }
        return .tcp(host: host, port: port)
    }

    /// The scheduler has proved its key at the last address. The others may be outdated when next needed.
    func answered() {
        state.withLock { state in
            state.hasAnswered = true
            state.untried = []
        }
    }

    private func lookUp() {
        do {
            let thread = try OSThread(name: "isthmus names") { [self] in
                let hosts = InternetHost.resolve(name).map(InternetHost.text)
                let ipv6 = hosts.filter { $0.contains(":") }.map { "[\($0)]" }
                state.withLock { state in
                    state.untried = ipv6 + hosts.filter { !$0.contains(":") }
                    state.isLookingUp = false
                }
            }
            thread.detach()
        } catch {
            // There is no thread to be had now. The next connection tries again.
            state.withLock { $0.isLookingUp = false }
        }
    }
}
