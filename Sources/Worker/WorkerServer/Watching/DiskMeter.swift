import Posix
import Synchronization
import TaskModel

/// Looks at a disk on a thread of its own, because a file server that hangs must not stop the worker.
final class DiskMeter {
    private static let interval = Interval.seconds(5)

    private final class Reading: Sendable {
        let state = Mutex<(use: DiskUse?, isUnderWay: Bool)>((nil, false))
    }

    private let folder: String
    private let reading = Reading()
    private var thread: OSThread?
    /// Not at once, so that a short program starts no thread.
    private var dueAt = MonotonicClock.now + Limits.workerReportInterval

    init(folder: String) { self.folder = folder }

    /// The last reading. Begins the next one if it is due.
    func latest(now: Instant) -> DiskUse? {
        let (use, isUnderWay) = reading.state.withLock { $0 }
        guard now >= dueAt, !isUnderWay else { return use }
        dueAt = now + Self.interval
        if let ended = thread.take() { ended.join() }
        reading.state.withLock { $0.isUnderWay = true }
        do {
            thread = try OSThread(name: "isthmus disk", stackBytes: 256 << 10) { [reading, folder] in
                let use = DiskUse(of: folder)
                reading.state.withLock { $0 = (use, false) }
            }
        } catch {
            reading.state.withLock { $0.isUnderWay = false }
        }
        return use
    }
}
