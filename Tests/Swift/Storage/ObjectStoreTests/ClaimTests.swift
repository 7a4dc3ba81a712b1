import ObjectCore
import ObjectStore
import TaskModel
import TestTraits
import Testing

/// How one store serves claims.
@Suite(.exclusive) struct ClaimTests {
    private static func object(_ number: UInt64, bytes: Int) -> SizedObject {
        SizedObject(ObjectID(task: TaskID(session: SessionID(1), sequence: number), number: 1), bytes: bytes)
    }

    @Test func aCopyThatAnotherStoreKeepsIsEvictedFirst() {
        var store = Store(StoreBounds(memoryMax: 100, spillMax: 1_000))
        func step(_ event: StoreEvent) -> [StoreAction] {
            var actions: [StoreAction] = []
            store.absorb(event, now: .origin, into: &actions)
            store.decide(now: .origin, into: &actions)
            return actions
        }
        let (spilled, copy) = (Self.object(1, bytes: 20), Self.object(3, bytes: 20))
        _ = step(.added(spilled))
        #expect(step(.added(Self.object(2, bytes: 56))) == [.write(spilled.id)])
        _ = step(.written(spilled.id))
        _ = step(.claimed(ClaimID(1), [copy], resultBytes: 0, mayWait: false))
        _ = step(.received(copy.id))
        _ = step(.released(ClaimID(1)))

        let actions = step(.claimed(ClaimID(2), [], resultBytes: 10, mayWait: false))
        #expect(actions.contains(.ready(ClaimID(2))))
        #expect(actions.contains(.unload(copy.id)) && !actions.contains(.unload(spilled.id)))
    }

    @Test func aFreedCopyThatIsStillInUseIsNotAnnounced() {
        var store = Store(StoreBounds(memoryMax: 100, spillMax: 0))
        var actions: [StoreAction] = []
        let (kept, freed) = (Self.object(1, bytes: 20), Self.object(2, bytes: 20))
        let claim = StoreEvent.claimed(ClaimID(1), [freed], resultBytes: 0, mayWait: false)
        for event in [.added(kept), .added(freed), claim, .commanded(.free(freed.id))] {
            store.absorb(event, now: .origin, into: &actions)
            store.decide(now: .origin, into: &actions)
        }
        actions = []
        store.absorb(.directoryReplaced, now: .origin, into: &actions)
        #expect(actions == [.notify(.stored(kept.id, isKept: true))])
    }

    @Test func anObjectThatIsOnlyOnTheDiskIsAnnounced() {
        var store = Store(StoreBounds(memoryMax: 100, spillMax: 1_000))
        var actions: [StoreAction] = []
        let (spilled, other) = (Self.object(1, bytes: 60), Self.object(2, bytes: 60))
        for event in [StoreEvent.added(spilled), .added(other), .written(spilled.id)] {
            store.absorb(event, now: .origin, into: &actions)
            store.decide(now: .origin, into: &actions)
        }
        #expect(actions.contains(.unload(spilled.id)))
        actions = []
        store.absorb(.directoryReplaced, now: .origin, into: &actions)
        #expect(actions.count == 2 && actions.contains(.notify(.stored(spilled.id, isKept: true))))
    }

    @Test func onlyAClaimForTheSameObjectsIsJoined() throws {
        let store = try LocalStore(.unbounded, cachesCopies: true)
        let (first, second) = (Self.object(1, bytes: 1), Self.object(2, bytes: 1))
        for object in [first, second] {
            _ = store.add(StoredValue(codec: .raw, inline: [7], attachments: []), as: object.id, now: .origin)
        }
        let claim = store.claim([first], now: .origin)
        store.turn(now: .origin)
        while store.nextOutput() != nil {}
        #expect(store.joinClaim(for: [second]) == nil)
        #expect(store.joinClaim(for: [first]) == claim)
    }
}
