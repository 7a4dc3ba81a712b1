// After all faults are removed and all tasks have ended, sessions compete for the workers, with more tasks
// than can run at once. This allows fair shares, aging and reservations to be measured. The random workload
// rarely saturates a cluster, and a fair share cannot be defined while faults are injected.

import SchedulerCore
import TaskModel

struct Contest {
    enum Kind: CaseIterable, BitwiseCopyable {
        /// Sessions with equal claims, and tasks of different lengths.
        case fairShares
        /// One task of a session, behind very many tasks of another one.
        case newcomer
        /// Tasks that are less urgent than a stream of other tasks.
        case aging
        /// One task that needs most of a worker, behind a stream of plain ones.
        case largeTask
        /// One session with the option `spread`, on workers that are not equally busy.
        case spread
        /// A session whose tasks only one worker can run, while another one uses all others, and then a
        /// third one that also needs this worker.
        case catchUp
    }

    /// What one session submits, all at once.
    struct Entry: BitwiseCopyable {
        var function = UInt32(TaskGenerator.functions)
        var duration: Interval
        var count: Int
        var priority: Int8 = 0
        var isIdempotent = true
        var request = PlacementRequest()
        /// The number of chains that the tasks form; 0 if they do not depend on each other.
        var chains = 0
        /// Whether its client cancels most tasks before they start, when a worker has them.
        var isFickle = false
    }

    let kind: Kind
    /// The sessions in the order in which they join. In some kinds of contests, the last one joins later.
    private(set) var entries: [Entry] = []
    /// The maximum number of attempts of the first entry that can run at once.
    private(set) var room = 0

    /// The number of functions that only contests use. The scheduler does not know their run times yet.
    static let functions = 2

    var isLastLate: Bool {
        switch kind {
        case .fairShares: false
        case .newcomer, .aging, .largeTask, .spread, .catchUp: true
        }
    }

    static func spec(of entry: Entry) -> TaskSpec {
        var spec = TaskSpec()
        spec.function = entry.function
        spec.duration = entry.duration
        spec.priority = entry.priority
        spec.isIdempotent = entry.isIdempotent
        spec.request = entry.request
        return spec
    }
}

extension WorkerOffer {
    /// How many Python tasks with this request can run here at once.
    func room(for request: PlacementRequest) -> Int {
        guard serves(.python, request) else { return 0 }
        var room = slots
        for kind in Amounts.Kind.allCases where request.amounts[kind] > 0 {
            room = min(room, Int(amounts[kind] / request.amounts[kind]))
        }
        // A part of a gpu lies on one device.
        let part = request.amounts[.gpu]
        if (1..<1_000).contains(part) { room = min(room, Int(amounts[.gpu] / 1_000 * (1_000 / part))) }
        return room
    }
}

// MARK: Random generation

extension Contest {
    private static let tasksMax = 600

    init(_ setting: Setting, _ random: inout RandomNumbers) {
        let large = Self.largeRequests(setting)
        // The check for `spread` is the least precise one, so it gets the most tries.
        var kind = random.element(of: Kind.allCases + [.spread])
        if kind == .largeTask, large.isEmpty { kind = .newcomer }
        let narrow = Self.narrowRoom(setting)
        if kind == .catchUp, narrow == nil { kind = .fairShares }
        self.kind = kind
        var request = PlacementRequest()
        if kind != .largeTask, kind != .catchUp, random.happens(400) {
            // Tasks can only be spread if at least two workers can run them.
            let least = kind == .spread ? 2 : 1
            let served = setting.requests.filter { request in
                setting.workers.count { $0.room(for: request) > 0 } >= least
            }
            if !served.isEmpty { request = random.element(of: served) }
        }
        for worker in setting.workers { room += worker.room(for: request) }
        switch kind {
        case .fairShares: drawShares(request, setting, &random)
        case .newcomer:
            drawStream(request, then: Entry(duration: .milliseconds(1), count: 1, request: request), &random)
        case .aging: drawAging(request, &random)
        case .largeTask:
            let request = random.element(of: large)
            drawStream(
                PlacementRequest(), then: Entry(duration: .milliseconds(1), count: 1, request: request),
                &random)
        case .spread: drawSpread(request, &random)
        case .catchUp: if let narrow { drawCatchUp(here: narrow.here, elsewhere: narrow.elsewhere) }
        }
    }

    /// One request for each worker with several cpus, which asks for all of them.
    private static func largeRequests(_ setting: Setting) -> [PlacementRequest] {
        var requests: [PlacementRequest] = []
        for worker in setting.workers where worker.room(for: PlacementRequest()) > 1 {
            var request = PlacementRequest()
            request.amounts[.cpu] = worker.amounts[.cpu]
            requests.append(request)
        }
        return requests
    }

    private mutating func drawShares(
        _ request: PlacementRequest, _ setting: Setting, _ random: inout RandomNumbers
    ) {
        let lengths: [Int64] = [300, 2_000, 8_000, 30_000, 120_000, 400_000]
        let isFickle = random.happens(400)
        let longest = Interval.microseconds(random.element(of: isFickle ? Array(lengths[1...3]) : lengths))
        let isOneFunction = random.happens(500)
        let sessions = random.number(2...min(3, setting.clients))
        let bound = ContestBounds.shares(room: room, longest: longest)
        // The sessions need more work than the allowed difference between them. Otherwise a violation could
        // not be noticed.
        let work = bound.nanoseconds * (isFickle ? 5 : 3) / 2
        for number in 0..<sessions {
            var duration =
                number == 0
                ? longest : random.interval(Interval(nanoseconds: longest.nanoseconds / 6), longest)
            duration = max(duration, Interval(nanoseconds: work * Int64(sessions) / Int64(Self.tasksMax)))
            duration = min(duration, longest)
            var entry = Entry(duration: duration, count: 0, request: request)
            entry.count = Int(work / duration.nanoseconds) + 2 * room
            if !isFickle, random.happens(400) { entry.chains = 3 * room + 4 }
            if isFickle, number == 0 {
                entry.isFickle = true
                entry.count += entry.count / 2
            }
            if !isOneFunction { entry.function += UInt32(number % Self.functions) }
            entries.append(entry)
        }
        // The session with the longest tasks is the first or the last one.
        if random.happens(500) { entries.reverse() }
    }

    /// How many tasks one worker can run at once, and how many the others can, if these are far more.
    private static func narrowRoom(_ setting: Setting) -> (here: Int, elsewhere: Int)? {
        let here = setting.workers.reduce(0) { $0 + $1.room(for: narrowRequest) }
        let all = setting.workers.reduce(0) { $0 + $1.room(for: PlacementRequest()) }
        return (1...4).contains(here) && all >= 3 * here ? (here, all - here) : nil
    }

    private static var narrowRequest: PlacementRequest {
        var request = PlacementRequest()
        request.labels = PlacementRequest.labelOfOne
        return request
    }

    /// The first session uses the others for so long that the second one falls behind by `lag` per slot.
    private mutating func drawCatchUp(here: Int, elsewhere: Int) {
        // Longer than tasks that workers hold ahead.
        let duration = Interval.milliseconds(150)
        let lag = Interval.milliseconds(4_500)
        let rounds = Int(lag.nanoseconds / duration.nanoseconds)
        let shared = rounds * here * elsewhere / (elsewhere - here)
        let narrow = Self.narrowRequest
        entries = [
            Entry(duration: duration, count: shared),
            Entry(duration: duration, count: (shared / elsewhere + rounds) * here, request: narrow),
            Entry(duration: duration, count: 2 * here, request: narrow),
        ]
    }

    private mutating func drawStream(
        _ request: PlacementRequest, then last: Entry, _ random: inout RandomNumbers
    ) {
        let duration = Interval.milliseconds(random.element(of: [1, 6, 50, 300]))
        entries = [Entry(duration: duration, count: 24 * room + 20, request: request), last]
        entries[1].function += UInt32(random.below(Self.functions))
        entries[1].isIdempotent = random.happens(500)
    }

    private mutating func drawAging(_ request: PlacementRequest, _ random: inout RandomNumbers) {
        let distance = random.number(1...2)
        let least = Interval(
            nanoseconds: Limits.agingInterval.nanoseconds * Int64(distance * room) / Int64(Self.tasksMax))
        let duration = max(.milliseconds(random.element(of: [50, 150, 600])), least)
        let wait = ContestBounds.aging(distance: distance, longest: duration)
        let count = Int((wait.nanoseconds / duration.nanoseconds + 24) * Int64(room))
        let low = Int8(
            random.number(Int(Priority.range.lowerBound)...(Int(Priority.range.upperBound) - distance)))
        entries = [
            Entry(duration: duration, count: count, priority: low + Int8(distance), request: request),
            Entry(duration: duration, count: 16 * room, priority: low, request: request),
        ]
        if random.happens(500) { entries[1].function += 1 }
    }

    private mutating func drawSpread(_ request: PlacementRequest, _ random: inout RandomNumbers) {
        // The other session occupies half of the workers, or almost nothing.
        let here = random.element(of: [1, (room + 1) / 2])
        let count = random.number(1...max(1, room - here))
        entries = [
            Entry(duration: .seconds(4), count: here, request: request),
            Entry(duration: .seconds(1), count: count, request: request),
        ]
        entries[0].request.isSpread = false
        entries[1].request.isSpread = true
    }
}
