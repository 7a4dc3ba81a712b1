// Small groups of tasks whose options influence each other. If all options are drawn independently, the
// states in which they do so are very rare.

import TaskModel

/// Each seed enables some recipes.
enum Recipe: CaseIterable, BitwiseCopyable {
    /// Tasks that raise exceptions. Their deadline may pass before the next attempt, and their client may
    /// cancel them around the start of the first one.
    case retried
    /// Short tasks whose common deadline passes while workers hold some of them, and which are cancelled
    /// around that time.
    case lateTogether
    /// A value without a neutral form, which Swift tasks and Python tasks need.
    case opaqueForSome
    /// A task that is tried again, and large values that only this task needs.
    case retriedWithInputs
    /// Tasks that need several cpus, among others of equal length that need one.
    case largeAmongSmall
    /// Short tasks behind some that take long, although their function is usually short.
    case shortBehindLong
    /// So many tasks that wait for others that some have to run these themselves.
    case nestedTogether
    /// So many short tasks that they run in batches, while their client cancels some.
    case backlog

    /// One task, and what its client does with it.
    struct Step {
        var spec: TaskSpec
        /// The places of earlier steps whose values it needs.
        var needs: [Int] = []
        /// Whether the client releases the outcome as soon as everything is submitted.
        var isReleased = false
        /// When the client cancels the task, after its submission; nil for never.
        var cancelledAfter: Interval?
        var cancelsRunning = false
    }

    func isPossible(in setting: Setting) -> Bool {
        switch self {
        case .retried, .lateTogether, .shortBehindLong, .backlog: true
        case .opaqueForSome: setting.has(.graphs)
        case .retriedWithInputs: setting.has(.graphs) && setting.theme != .shared
        case .largeAmongSmall: Self.cpusMax(setting) > 1 && setting.theme != .shared
        case .nestedTogether: setting.has(.nested) && !setting.has(.drains)
        }
    }

    private static func cpusMax(_ setting: Setting) -> Int64 {
        setting.workers.map { $0.slots > 2 && $0.python ? $0.amounts[.cpu] / 1_000 : 0 }.max() ?? 0
    }

    func steps(_ setting: Setting, _ faults: FaultPlan, _ random: inout RandomNumbers) -> [Step] {
        var plain = TaskGenerator.spec(setting, faults, &random)
        plain.kind = .python
        plain.codec = .pickle
        plain.behaviour = .value
        let backend = plain.request.backend
        plain.request = PlacementRequest()
        plain.isIdempotent = true
        plain.isOpaque = false
        (plain.timeout, plain.deadline, plain.retries, plain.backoff) = (nil, 0, 0, 0)
        switch self {
        case .retried:
            plain.request.backend = backend
            return Self.retried(plain, &random)
        case .lateTogether: return Self.lateTogether(plain, setting, &random)
        case .opaqueForSome: return Self.opaqueForSome(plain, &random)
        case .retriedWithInputs: return Self.retriedWithInputs(plain, &random)
        case .largeAmongSmall: return Self.largeAmongSmall(plain, Self.cpusMax(setting), &random)
        case .shortBehindLong: return Self.shortBehindLong(plain, setting, &random)
        case .backlog: return Self.backlog(plain, setting, &random)
        case .nestedTogether:
            plain.behaviour = .parent
            // More than can wait outside of their slots.
            let slots = min(16, setting.workers.reduce(0) { $0 + $1.slots })
            return (0..<random.number(slots...(3 * slots))).map { _ in
                var step = Step(spec: plain)
                step.spec.askBeforeWaiting(setting, &random)
                return step
            }
        }
    }

    // MARK: The recipes

    private static func retried(_ plain: TaskSpec, _ random: inout RandomNumbers) -> [Step] {
        (0..<random.number(1...3)).map { _ in
            var spec = plain
            spec.behaviour = .raises(times: random.element(of: [1, 2, 3, 1_000]))
            spec.retryOn = .everything
            spec.duration = random.interval(.microseconds(50), .milliseconds(20))
            spec.retries = random.element(of: [2, 3, 6])
            spec.backoff = random.element(of: [0, 5, 200])
            spec.backoffMax = random.element(of: [0, 20, 100])
            if random.happens(400) { spec.deadline = UInt32(random.number(1...400)) }
            var step = Step(spec: spec)
            if random.happens(400) {
                step.cancelledAfter = random.interval(.microseconds(200), .milliseconds(8))
                step.cancelsRunning = random.happens(200)
            }
            return step
        }
    }

    private static func lateTogether(
        _ plain: TaskSpec, _ setting: Setting, _ random: inout RandomNumbers
    ) -> [Step] {
        var spec = plain
        spec.function = setting.shortestFunction
        spec.duration = random.interval(.microseconds(300), .milliseconds(3))
        spec.deadline = UInt32(random.number(2...12))
        let deadline = Interval.milliseconds(Int64(spec.deadline))
        return (0..<random.number(8...20)).map { _ in
            var step = Step(spec: spec)
            if random.happens(700) {
                step.cancelledAfter = deadline + random.interval(.zero, .microseconds(900))
                step.cancelsRunning = random.happens(700)
            }
            return step
        }
    }

    private static func backlog(_ plain: TaskSpec, _ setting: Setting, _ random: inout RandomNumbers)
        -> [Step]
    {
        var spec = plain
        (spec.function, spec.valueBytes) = (setting.shortestFunction, 0)
        (spec.duration, spec.grace) = (random.interval(.milliseconds(4), .milliseconds(14)), .seconds(1))
        return (0..<random.number(30...90)).map { _ in
            Step(
                spec: spec,
                cancelledAfter: random.happens(400) ? random.interval(.zero, .milliseconds(400)) : nil)
        }
    }

    private static func opaqueForSome(_ plain: TaskSpec, _ random: inout RandomNumbers) -> [Step] {
        var (opaque, slow, swift) = (plain, plain, plain)
        opaque.isOpaque = true
        slow.duration = random.interval(.milliseconds(1), .milliseconds(50))
        swift.kind = .swift
        swift.codec = .neutral
        return [
            Step(spec: opaque), Step(spec: slow), Step(spec: plain, needs: [0, 1]),
            Step(spec: swift, needs: [0]), Step(spec: plain, needs: [1, 0]),
        ]
    }

    private static func retriedWithInputs(_ plain: TaskSpec, _ random: inout RandomNumbers) -> [Step] {
        var (maker, user) = (plain, plain)
        maker.valueBytes = random.element(of: [6_000, 100_000])
        user.behaviour = .raises(times: random.number(1...3))
        user.retryOn = .everything
        user.retries = 3
        let makers = random.number(1...4)
        return (0..<makers).map { _ in Step(spec: maker, isReleased: true) }
            + [Step(spec: user, needs: Array(0..<makers))]
    }

    private static func largeAmongSmall(
        _ plain: TaskSpec, _ cpusMax: Int64, _ random: inout RandomNumbers
    ) -> [Step] {
        var spec = plain
        spec.duration = .milliseconds(random.element(of: [1, 6, 150]))
        return (0..<random.number(10...30)).map { _ in
            var step = Step(spec: spec)
            if random.happens(150) {
                step.spec.request.amounts[.cpu] = Int64(random.number(2...Int(cpusMax))) * 1_000
            }
            return step
        }
    }

    private static func shortBehindLong(
        _ plain: TaskSpec, _ setting: Setting, _ random: inout RandomNumbers
    ) -> [Step] {
        var spec = plain
        spec.function = setting.shortestFunction
        return (0..<random.number(8...24)).map { place in
            var step = Step(spec: spec)
            step.spec.duration = place % 6 == 0 ? .milliseconds(700) : .microseconds(200)
            return step
        }
    }
}

extension Setting {
    /// The function of users that is usually the shortest.
    fileprivate var shortestFunction: UInt32 {
        let functions = 0..<TaskGenerator.functions
        return UInt32(functions.min { durations[$0] < durations[$1] } ?? 0)
    }
}
