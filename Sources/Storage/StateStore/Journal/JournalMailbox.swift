// What the scheduler's loop and the journal's thread share: requests in one direction, events in the other.
// Neither side holds the lock while it waits, and each wakes the other only if that may be asleep.

internal import Posix
internal import Synchronization
internal import TaskModel

final class JournalMailbox: Sendable {
    enum Request {
        case append([UInt8])
        case replace([[UInt8]])
        case close
    }

    private struct Contents {
        var requests: [Request] = []
        var isThreadAsleep = false
        var events: [StateEvent] = []
        var readBytes = 0
        var isSignalled = false
        var wantsSnapshot = false
        /// Whether `requests` has a snapshot, of which the journal knows nothing yet.
        var holdsSnapshot = false
    }

    let eventsReady: EventFD
    let requestsReady: EventFD
    let ended: EventFD
    private let contents = Mutex(Contents())

    init() throws(PosixError) {
        let events = try EventFD()
        let requests = try EventFD()
        let end = try EventFD()
        eventsReady = events
        requestsReady = requests
        ended = end
    }

    // MARK: The loop's side

    var wantsSnapshot: Bool { contents.withLock { $0.wantsSnapshot && !$0.holdsSnapshot } }

    func send(_ request: Request) {
        let wakes = contents.withLock { contents in
            contents.requests.append(request)
            if case .replace = request { contents.holdsSnapshot = true }
            defer { contents.isThreadAsleep = false }
            return contents.isThreadAsleep
        }
        if wakes { requestsReady.signal() }
    }

    /// `eventsReady` stays readable until this has returned nothing.
    func takeEvents() -> [StateEvent] {
        let (events, wakes) = contents.withLock { contents in
            // The signal follows the flag. If it has not come yet, it wakes the loop once more.
            if contents.events.isEmpty, contents.isSignalled {
                contents.isSignalled = eventsReady.drain() == 0
            }
            defer { (contents.events, contents.readBytes) = ([], 0) }
            return (contents.events, contents.readBytes >= Limits.journalReadAheadBytes)
        }
        if wakes { requestsReady.signal() }
        return events
    }

    /// Whether the thread has ended by the deadline.
    func waitForEnd(until deadline: Instant) -> Bool {
        do {
            var poller = try Poller()
            try poller.watch(ended.rawValue, token: 0)
            while MonotonicClock.now < deadline {
                if try !poller.wait(until: deadline, now: MonotonicClock.now).isEmpty { return true }
            }
            return false
        } catch {
            // Without a descriptor to spare there is no deadline.
            return true
        }
    }

    // MARK: The thread's side

    var isFull: Bool { contents.withLock { $0.readBytes >= Limits.journalReadAheadBytes } }

    func takeRequests() -> [Request] {
        contents.withLock { contents in
            if contents.holdsSnapshot { (contents.wantsSnapshot, contents.holdsSnapshot) = (false, false) }
            contents.isThreadAsleep = false
            defer { contents.requests = [] }
            return contents.requests
        }
    }

    /// Asks for a signal at the next request. Returns false if there is one already.
    func prepareToSleep() -> Bool {
        contents.withLock { contents in
            contents.isThreadAsleep = contents.requests.isEmpty
            return contents.isThreadAsleep
        }
    }

    func post(_ events: [StateEvent], wantsSnapshot: Bool = false) {
        var readBytes = 0
        for case .read(let commit) in events { readBytes += commit.count + SegmentParser.recordHeaderBytes }
        let wakes = contents.withLock { contents in
            contents.wantsSnapshot = wantsSnapshot
            contents.events += events
            contents.readBytes += readBytes
            guard !events.isEmpty, !contents.isSignalled else { return false }
            contents.isSignalled = true
            return true
        }
        if wakes { eventsReady.signal() }
    }
}
