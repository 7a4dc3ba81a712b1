import Foundation
import Posix
import StateStore
import TaskModel
import TestSupport
import TestTraits

/// One state, on which a test can open any number of stores.
protocol StoreFixture: AnyObject {
    func open() throws -> any CommitStore
}

/// The stores that the contract is tested with.
enum StoreKind: CaseIterable, Sendable {
    case memory
    case journal
    case redis

    static let available = allCases.filter { $0 != .redis || Need.redis.isWanted }
    static let durable = available.filter { $0 != .memory }

    /// An empty state, whose stores want a snapshot after a few KiB.
    func makeFixture() throws -> any StoreFixture {
        switch self {
        case .memory: MemoryFixture()
        case .journal: JournalFixture()
        case .redis: try RedisServer()
        }
    }
}

final class MemoryFixture: StoreFixture {
    func open() -> any CommitStore { MemoryStore() }
}

final class JournalFixture: StoreFixture {
    let directory = NSTemporaryDirectory() + "isthmus-journal-\(randomUInt64())"
    var options = JournalOptions()

    init() { options.snapshotBytesMin = 4 << 10 }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    func open() throws -> any CommitStore { try JournalStore(directory: directory, options: options) }
}

/// Follows a store as a scheduler does: it waits only on the store's descriptor.
final class Follower {
    let store: any CommitStore
    private(set) var state: [[UInt8]] = []
    private(set) var epoch: Epoch?
    private(set) var written: UInt64 = 0
    private(set) var trouble: String?
    private(set) var troubles: [String] = []
    private(set) var failure: String?
    private(set) var resets = 0
    private(set) var dismissals: [String] = []
    private var appended: UInt64 = 0

    init(_ fixture: any StoreFixture) throws { store = try fixture.open() }

    /// Opens a store and waits until it leads.
    static func leader(_ fixture: any StoreFixture) throws -> Follower {
        let follower = try Follower(fixture)
        try follower.wait("the lead") { $0.epoch != nil }
        return follower
    }

    func append(_ commits: [[UInt8]]) {
        for commit in commits { store.append(commit) }
        appended += UInt64(commits.count)
    }

    /// Appends commits and waits until all so far are confirmed.
    func write(_ commits: [[UInt8]]) throws {
        append(commits)
        try wait("\(appended) commits are written") { $0.written == $0.appended }
    }

    func wait(_ what: String, until condition: (Follower) -> Bool) throws {
        let deadline = MonotonicClock.now + .seconds(30)
        var poller = try Poller()
        if let descriptor = store.pollDescriptor { try poller.watch(descriptor, token: 0) }
        while true {
            while let event = store.next(now: MonotonicClock.now) { absorb(event) }
            if condition(self) { return }
            guard failure == nil, store.pollDescriptor != nil, MonotonicClock.now < deadline else {
                throw NotInTime("\(what) (\(failure ?? trouble ?? "no trouble"))")
            }
            let ready = try poller.wait(until: deadline, now: MonotonicClock.now)
            if ready.isEmpty, MonotonicClock.now >= deadline { throw NotInTime("\(what): no wake-up") }
        }
    }

    func absorb(_ event: StateEvent) {
        switch event {
        case .read(let commit): state.append(commit)
        case .reset: (state, resets) = ([], resets + 1)
        case .leads(let new): (epoch, written, appended) = (new, 0, 0)
        case .written(let count): written = count
        case .deposed(let reason): (epoch, state, dismissals) = (nil, [], dismissals + [reason])
        case .troubled(let text):
            trouble = text
            if let text { troubles.append(text) }
        case .failed(let reason): failure = reason
        }
    }
}

/// Commits that differ from each other, also in their lengths.
func commits(_ numbers: Range<Int>, bytes: Int = 8) -> [[UInt8]] {
    numbers.map {
        Array("\($0):".utf8) + [UInt8](repeating: UInt8(truncatingIfNeeded: $0), count: bytes + $0 % 7)
    }
}
