internal import Glibc
internal import NIOCore
internal import Synchronization
internal import TaskModel

/// The connections of one port that have not shown a token. A newcomer always gets a place, because it may
/// be the one that has a token.
package final class StrangerTable: Sendable {
    private struct Entry {
        let channel: any Channel
        let host: String
        var isSilent = true
    }

    /// The oldest comes first.
    private let entries = Mutex<[Entry]>([])

    package init() {}

    /// Returns the connection that has to make room.
    func add(_ channel: any Channel) -> (any Channel)? {
        let share = sysconf(Int32(_SC_OPEN_MAX)) / Limits.tokenlessDescriptorShare
        let entry = Entry(channel: channel, host: channel.remoteAddress?.ipAddress ?? "")
        return entries.withLock { entries in
            defer { entries.append(entry) }
            guard entries.count >= min(Limits.tokenlessConnectionsMax, share) else { return nil }
            return Self.nextToGo(of: entries).map { entries.remove(at: $0).channel }
        }
    }

    func heard(from channel: any Channel) {
        entries.withLock { entries in
            if let index = entries.lastIndex(where: { $0.channel === channel }) {
                entries[index].isSilent = false
            }
        }
    }

    func remove(_ channel: any Channel) { entries.withLock { $0.removeAll { $0.channel === channel } } }

    private static func nextToGo(of entries: [Entry]) -> Int? {
        let counts = entries.reduce(into: [String: Int]()) { $0[$1.host, default: 0] += 1 }
        let most = counts.values.max()
        let candidates = entries.indices.filter { counts[entries[$0].host] == most }
        // Every connection is silent at first. If that counted against the newer half too, strangers that
        // have sent one byte would outlast every newcomer.
        return candidates.prefix(candidates.count / 2).first { entries[$0].isSilent } ?? candidates.first
    }
}
