import Posix
import Synchronization

/// A bounded queue from other threads and from async code to a loop, which it wakes.
///
/// Checking an empty mailbox needs no system call, because the undrained signals are counted. System calls
/// are made outside of the lock; otherwise a thread that was just woken would have to wait for the lock.
package final class Mailbox<Element: Sendable>: Sendable {
    private struct Content {
        var elements: [Element] = []
        var isClosed = false
        /// The number of signals that are not drained yet, including those that are about to be sent. It is
        /// greater than 0 while there are elements.
        var signals: UInt64 = 0
    }

    private let capacity: Int
    private let content = Mutex(Content())
    private let event: EventFD

    package init(capacity: Int) throws(TransportError) {
        self.capacity = capacity
        do {
            event = try EventFD()
        } catch {
            throw TransportError("a mailbox cannot be made: \(error)")
        }
    }

    /// Readable when there are elements. It may also be readable briefly after they were taken, if a signal
    /// was sent at the same time.
    package var pollDescriptor: Int32 { event.rawValue }

    /// Appends an element. Can be called from any thread.
    package func post(_ element: Element) throws(MailboxError) {
        let wasEmpty = try content.withLock { content throws(MailboxError) in
            if content.isClosed { throw .closed }
            if content.elements.count >= capacity { throw .full }
            content.elements.append(element)
            guard content.elements.count == 1 else { return false }
            content.signals += 1
            return true
        }
        if wasEmpty { event.signal() }
    }

    /// Moves all elements to the end of `elements`. Only the loop may call it.
    package func takeAll(into elements: inout [Element]) {
        guard content.withLock({ $0.signals > 0 }) else { return }
        // Drain the signals before taking the elements. An element that is posted later signals again, and
        // that signal must not be lost.
        let drained = event.drain()
        content.withLock { content in
            content.signals -= drained
            elements.append(contentsOf: content.elements)
            content.elements.removeAll(keepingCapacity: true)
        }
    }

    /// Blocks until there may be elements, for a thread that waits for nothing else.
    package func wait() { event.wait() }

    /// Rejects further elements. Those that were posted before can still be taken.
    package func close() {
        content.withLock { $0.isClosed = true }
    }
}

package enum MailboxError: Error, Hashable, Sendable {
    /// The loop is too slow; try again later.
    case full
    /// The loop has ended.
    case closed
}
