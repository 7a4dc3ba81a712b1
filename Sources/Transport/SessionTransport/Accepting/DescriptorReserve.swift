import Posix
import TaskModel

/// Holds a reserve of descriptors. When the system has none left, the reserve is released for the control
/// API and for executors. No new connections are accepted until it has been refilled.
final class DescriptorReserve {
    private var held: [Held] = []

    private final class Held {
        let descriptor: EventFD
        init() throws(PosixError) { descriptor = try EventFD() }
    }

    init() { _ = refill() }

    func release() { held = [] }

    /// Returns false if there are still too few descriptors.
    func refill() -> Bool {
        do {
            while held.count < Limits.descriptorsReserved { held.append(try Held()) }
            return true
        } catch {
            release()
            return false
        }
    }
}
