import Posix
import TaskModel

/// Blocks until the peers of these streams have taken all pending data, for at most `Limits.goodbyeLinger`.
/// Used before the streams are closed.
func linger(_ streams: [ZmtpStream]) {
    let waiting = streams.filter(\.isBlocked)
    guard !waiting.isEmpty else { return }
    let end = MonotonicClock.now + Limits.goodbyeLinger
    do {
        var poller = try Poller()
        for (index, stream) in waiting.enumerated() {
            try poller.watch(stream.descriptor.rawValue, for: .writable, token: UInt64(index))
        }
        var left = waiting.count
        while left > 0, MonotonicClock.now < end {
            for found in try poller.wait(until: end, now: MonotonicClock.now) {
                let stream = waiting[Int(found.token)]
                stream.flush()
                guard !stream.isBlocked else { continue }
                try poller.unwatch(stream.descriptor.rawValue)
                left -= 1
            }
        }
    } catch {
        // Waiting needs a descriptor. If there is none, the goodbye is not essential.
    }
}
