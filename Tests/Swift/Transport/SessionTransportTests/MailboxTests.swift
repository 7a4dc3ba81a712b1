import Posix
import SessionTransport
import TaskModel
import TestTraits
import Testing

@Suite(.exclusive) struct MailboxTests {
    @Test func elementsFromOtherThreadsWakeTheLoop() throws {
        let mailbox = try Mailbox<Int>(capacity: 1_000)
        var poller = try Poller()
        try poller.watch(mailbox.pollDescriptor, token: 1)
        let senders = try (0..<4).map { sender in
            try Sender { for number in 0..<100 { try? mailbox.post(sender * 100 + number) } }
        }
        var elements: [Int] = []
        let deadline = MonotonicClock.now + .seconds(20)
        while elements.count < 400 {
            let now = MonotonicClock.now
            try #require(now < deadline)
            _ = try poller.wait(until: deadline, now: now)
            mailbox.takeAll(into: &elements)
        }
        #expect(elements.sorted() == Array(0..<400))
        withExtendedLifetime(senders) {}
    }

    @Test func aFullOrClosedMailboxRefusesElements() throws {
        let mailbox = try Mailbox<Int>(capacity: 2)
        try mailbox.post(1)
        try mailbox.post(2)
        #expect(throws: MailboxError.full) { try mailbox.post(3) }
        var elements: [Int] = []
        mailbox.takeAll(into: &elements)
        try mailbox.post(4)
        mailbox.close()
        #expect(throws: MailboxError.closed) { try mailbox.post(5) }
        mailbox.takeAll(into: &elements)
        #expect(elements == [1, 2, 4])
    }
}

/// A thread that is joined when this object is released.
private final class Sender {
    private var thread: OSThread?

    init(_ body: @escaping @Sendable () -> Void) throws { thread = try OSThread(name: "sender", body) }

    deinit { thread.take()?.join() }
}
