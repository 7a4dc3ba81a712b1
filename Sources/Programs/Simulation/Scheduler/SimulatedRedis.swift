// A store that several schedulers share. The server grants leases and refuses writes with an old epoch, as
// the scripts of the Redis store do. Each scheduler runs the production `Lease` by its own clock. Requests
// and answers are delayed, and keep their order.

import StateStore
import TaskModel

final class SimulatedRedis {
    private unowned let world: World
    private(set) var epoch: UInt64 = 0
    private var leaseEnd = Instant.origin
    /// All commits that were ever stored. Readers get the snapshot in place of those that it covers.
    private(set) var commits: [[UInt8]] = []
    private(set) var snapshot: (commits: [[UInt8]], covers: Int) = ([], 0)
    /// What the stored entries amount to.
    private(set) var meaning = StoredState([[UInt8]]())

    init(world: World) { self.world = world }

    var state: [[UInt8]] { snapshot.commits + commits[snapshot.covers...] }
    var remaining: Interval { max(.zero, leaseEnd - world.now) }

    /// The new epoch, unless somebody has the lease.
    func acquire() -> UInt64? {
        guard world.now >= leaseEnd else { return nil }
        epoch += 1
        leaseEnd = world.now + ClusterSetting.leaderLease
        world.tell { try $0.observe(.begins(epoch: epoch)) }
        return epoch
    }

    func renew(_ epoch: UInt64) -> Bool {
        guard epoch == self.epoch, world.now < leaseEnd else { return false }
        leaseEnd = world.now + ClusterSetting.leaderLease
        return true
    }

    func giveUp(_ epoch: UInt64) { if epoch == self.epoch { leaseEnd = world.now } }

    func append(_ commit: [UInt8], _ epoch: UInt64) -> Bool {
        guard epoch == self.epoch else {
            world.count(failover: .writeFenced)
            return false
        }
        commits.append(commit)
        for entry in StoredEntry.all(in: commit) {
            meaning.apply(entry)
            world.tell { try $0.observe(.stored(entry)) }
        }
        return true
    }

    func replace(with snapshot: [[UInt8]], _ epoch: UInt64) {
        guard epoch == self.epoch else { return }
        world.count(failover: .snapshot)
        let new = StoredState(snapshot)
        world.compare(snapshot: new, with: exchange(&meaning, with: new))
        world.tell { try $0.observe(.replaces(snapshot: snapshot)) }
        self.snapshot = (snapshot, commits.count)
    }
}

/// The store of one process of a scheduler.
final class LeasedStore: CommitStore {
    let durability = Durability.redis
    /// Peers give up a leader that is silent for this long.
    var lease: Interval? { world.setting.hasHeartbeats ? ClusterSetting.leaderLease : ClusterSetting.never }
    let pollDescriptor: Int32? = nil

    /// The epoch in which its scheduler leads, as far as that knows.
    private(set) var epoch: UInt64?
    /// Nothing is sent or received before the first instant, and nothing at all happens before the second.
    var (cutUntil, pausedUntil) = (Instant.origin, Instant.origin)
    /// How much longer than usual answers take.
    var lag = Interval.zero

    private unowned let world: World
    private unowned let node: Node
    private var machine = Lease(duration: ClusterSetting.leaderLease)
    private var events: ArraySlice<StateEvent> = []
    /// How many commits were read; nil before the snapshot.
    private var position: Int?
    /// Increases when the lead ends. Answers to earlier requests are ignored.
    private var term = 0
    private var granted: UInt64 = 0
    private var (appended, confirmed) = (UInt64(0), UInt64(0))
    private var (lastRequest, lastAnswer, planned) = (Instant.origin, Instant.origin, Instant.distantFuture)
    /// When the process has ended, and until when its requests still arrive.
    private var arrivesUntil: Instant?

    init(of node: Node) {
        self.node = node
        world = node.world
    }

    private var localNow: Instant { node.localNow }

    /// Whether the scheduler knows that all its commits are stored.
    var isSettled: Bool { appended == confirmed && events.isEmpty }

    // MARK: For the scheduler

    func next(now: Instant) -> StateEvent? {
        if machine.step(now: now) == .resign { resign("the lease has ended") }
        let event = events.popFirst()
        if case .leads(let new)? = event {
            epoch = new.rawValue
            world.note("scheduler leads in epoch \(new.rawValue)")
            world.tookOver()
        }
        if case .deposed? = event { epoch = nil }
        if case .read? = event { world.expect(epoch == nil, "the simulated store lets a leader read") }
        return event
    }

    func append(_ commit: [UInt8]) {
        guard let epoch else { return world.expect(false, "a standby writes") }
        guard epoch == granted else { return }
        appended += 1
        request({ [redis = world.redis] in redis.append(commit, epoch) }) { [self] isStored in
            guard isStored else { return resign("a write was refused") }
            confirmed += 1
            tell(.written(confirmed))
        }
    }

    /// As in production, a larger state needs more commits, or snapshots would take most of the time.
    var wantsSnapshot: Bool {
        world.redis.commits.count - world.redis.snapshot.covers > world.redis.snapshot.commits.reduce(
            0, { $0 + $1.count }) >> 12 && world.random.happens(world.setting.snapshotsPerMille)
    }

    func replace(with snapshot: [[UInt8]]) {
        guard let epoch, epoch == granted else { return }
        request({ [redis = world.redis] in redis.replace(with: snapshot, epoch) }) { _ in }
    }

    func close() {
        request({ [redis = world.redis, granted] in redis.giveUp(granted) }) { _ in }
        (arrivesUntil, epoch) = (.distantFuture, nil)
    }

    /// The process ends. Some of its requests may be on their way.
    func crash() {
        arrivesUntil = world.now + world.upTo(world.setting.storeDelayMax)
        epoch = nil
    }

    // MARK: The lease

    func tend(at instant: Instant) {
        planned = instant
        world.plan(at: instant) { [self] in if planned == instant, arrivesUntil == nil { tend() } }
    }

    private func tend() {
        planned = .distantFuture
        guard world.now >= pausedUntil else { return tend(at: pausedUntil) }
        let (askedAt, redis) = (localNow, world.redis)
        switch machine.step(now: askedAt) {
        case .wait(let until): tend(at: node.clock.instant(of: until))
        case .resign: resign("the lease has ended")
        case .acquire:
            request({ (redis.acquire(), redis.remaining) }) { [self] answer in
                take(answer.0, remaining: answer.1, askedAt: askedAt)
            }
        case .renew:
            machine.renewing(now: askedAt)
            request({ [granted] in redis.renew(granted) }) { [self] isRenewed in
                guard isRenewed else { return resign("the renewal was refused") }
                machine.renewed(askedAt: askedAt, now: localNow)
            }
            tend()
        }
    }

    private func take(_ epoch: UInt64?, remaining: Interval, askedAt: Instant) {
        read()
        if let epoch {
            machine.granted(askedAt: askedAt)
            (granted, appended, confirmed) = (epoch, 0, 0)
            tell(.leads(Epoch(epoch)))
        } else {
            // It also notices soon if the lease is given up.
            machine.observed(remaining: min(remaining, .seconds(1)), now: localNow)
        }
        tend()
    }

    private func read() {
        let redis = world.redis
        // The server may still have the commits that a snapshot has replaced.
        if let position, position < redis.snapshot.covers, world.random.happens(500) {
            world.count(failover: .standbyReset)
            tell(.reset)
            self.position = nil
        }
        if position == nil, redis.snapshot.covers > 0 { world.count(failover: .snapshotRead) }
        for commit in position.map({ Array(redis.commits[$0...]) }) ?? redis.state { tell(.read(commit)) }
        position = redis.commits.count
    }

    private func resign(_ reason: String) {
        world.note("scheduler of epoch \(granted) resigns: \(reason)")
        world.count(failover: .leaseEnded)
        machine.resigned()
        (term, granted, position) = (term + 1, 0, nil)
        events = []
        tell(.deposed(reason))
        tend(at: world.now)
    }

    private func tell(_ event: StateEvent) {
        events.append(event)
        node.wake()
    }

    private func request<Answer>(_ work: @escaping () -> Answer, then: @escaping (Answer) -> Void) {
        let delayMax = world.setting.storeDelayMax
        lastRequest = max(lastRequest, max(world.now, cutUntil) + world.upTo(delayMax))
        world.plan(at: lastRequest) { [self, term] in
            guard world.now <= arrivesUntil ?? .distantFuture else {
                return world.count(failover: .writeLost)
            }
            let answer = work()
            lastAnswer = max(lastAnswer, max(world.now + lag, cutUntil, pausedUntil) + world.upTo(delayMax))
            world.plan(at: lastAnswer) { [self] in if term == self.term, arrivesUntil == nil { then(answer) }
            }
        }
    }
}
