import ObjectCore
import TaskModel
import TestTraits
import Testing

/// The shares of a store's memory. They only concern speed, so the simulation sees no wrong result in a slip.
@Suite(.exclusive) struct ShareTests {
    private struct Probe: ~Copyable {
        var store = Store(StoreBounds(memoryMax: 100, spillMax: 1_000))

        mutating func step(_ event: StoreEvent) -> [StoreAction] {
            var actions: [StoreAction] = []
            store.absorb(event, now: .origin, into: &actions)
            store.decide(now: .origin, into: &actions)
            return actions
        }

        mutating func isGranted(_ number: UInt64, resultBytes: Int) -> Bool {
            let claim = ClaimID(number)
            return step(.claimed(claim, [], resultBytes: resultBytes, mayWait: true)).contains(.ready(claim))
        }
    }

    private static func object(_ number: UInt64, bytes: Int) -> SizedObject {
        SizedObject(ObjectID(task: TaskID(session: SessionID(1), sequence: number), number: 1), bytes: bytes)
    }

    @Test(arguments: [(35, true), (36, false)])
    func claimsTogetherTakeThreeQuarters(_ bytes: Int, fits: Bool) {
        var probe = Probe()
        let first = probe.isGranted(1, resultBytes: 40)
        let second = probe.isGranted(2, resultBytes: bytes)
        #expect(first && second == fits)
        let later = probe.step(.released(ClaimID(1)))
        #expect(later.contains(.ready(ClaimID(2))) == !fits)
    }

    @Test func aSingleClaimMayTakeEverything() {
        var probe = Probe()
        let isGranted = probe.isGranted(1, resultBytes: 100)
        #expect(isGranted)
    }

    @Test func writingBeginsAboveThreeQuarters() {
        var probe = Probe()
        var actions: [StoreAction] = []
        for number in UInt64(1)...5 { actions += probe.step(.added(Self.object(number, bytes: 15))) }
        #expect(actions == [])
        actions = probe.step(.added(Self.object(6, bytes: 1)))
        #expect(actions == [.write(Self.object(1, bytes: 15).id)])
    }

    @Test(arguments: [(50, true), (49, false)])
    func writingAheadLeavesAHalf(_ rest: Int, isWritten: Bool) {
        var probe = Probe()
        let oldest = Self.object(1, bytes: 40)
        _ = probe.step(.added(oldest))
        let actions = probe.step(.added(Self.object(2, bytes: rest)))
        #expect(actions == (isWritten ? [.write(oldest.id)] : []))
    }
}
