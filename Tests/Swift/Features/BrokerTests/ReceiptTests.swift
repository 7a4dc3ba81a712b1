import TestTraits
import Testing
import Wire

/// What a client gets that repeats a call after the scheduler has given it up.
@Suite(.clockless) struct ReceiptTests {
    private let rig = HostRig(now: 1)

    @Test func anAddHasNoSecondEffect() throws {
        #expect(try rig.call("counters", "add", "hits").value == .int(1))
        rig.loseLastReply()
        #expect(try rig.call("counters", "add", "hits").value == .int(1))
    }

    @Test func anAcquireDoesNotGetATokenThatWasGivenUp() throws {
        let first = try rig.call("locks", "acquire", "ledger").value
        rig.loseLastReply()
        let second = try rig.call("locks", "acquire", "ledger").value
        #expect(first != second)
        #expect(try !rig.call("locks", "release", "ledger", ["token": second]).isError)
    }
}
