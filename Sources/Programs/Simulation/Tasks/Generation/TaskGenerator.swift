// Generates random tasks and graphs. To cover a new option of a task, add a line here and a check to the
// auditor.

import TaskModel

enum TaskGenerator {
    /// The number of functions.
    static let functions = 8

    static func spec(_ setting: Setting, _ faults: FaultPlan, _ random: inout RandomNumbers) -> TaskSpec {
        var spec = TaskSpec()
        spec.function = UInt32(random.below(functions))
        let mean = setting.durations[Int(spec.function)]
        spec.duration = random.interval(.microseconds(5), mean * 2)
        // Sometimes a function that is usually short takes long. Others may then have been sent behind it.
        if random.happens(30) { spec.duration = spec.duration * 40 }
        // The steps of a chain can only follow each other directly if they have no special options.
        let isPlain = setting.has(.chains) && random.happens(800)
        if setting.has(.swiftTasks), !isPlain, random.happens(350) { spec.kind = .swift }
        spec.codec = spec.kind == .swift || random.happens(300) ? .neutral : .pickle
        if setting.has(.failures), random.happens(150) {
            let times = random.element(of: [1, 2, 1_000])
            spec.behaviour = random.happens(100) ? .notSerializable : .raises(times: times)
            // Where there are engines, these lack functions.
            if setting.has(.retries), setting.engines.isEmpty, spec.function % 3 == 0 {
                spec.behaviour = .unloadable(times: times)
            }
        }
        if random.happens(faults.share(.poisonTask)) {
            spec.behaviour = .kills(times: random.element(of: [1, 2, 3, 1_000]))
        }
        if random.happens(faults.share(.poisonForWorkers)) {
            spec.behaviour = .killsWorker(times: random.element(of: [1, 2, 3, 1_000]))
        }
        if random.happens(faults.share(.memoryExceeded) / 3) {
            spec.behaviour = .exceedsMemory(times: random.element(of: [1, 3, 1_000]))
        }
        // If all workers are drained, their running tasks may wait for tasks that no worker accepts. In
        // production, a time limit ends that. The simulator has none.
        let mayNest = setting.has(.nested) && !setting.has(.drains)
        if mayNest, random.happens(150) { spec.behaviour = .parent }
        if setting.has(.endless), random.happens(60) { spec.behaviour = .endless }
        if setting.has(.retries) { spec.retries = UInt16(random.element(of: [0, 1, 3])) }
        if setting.has(.retries), random.happens(500) { spec.retryOn = random.element(of: RetryOn.allCases) }
        if setting.has(.backoff) {
            spec.backoff = UInt32(random.element(of: [0, 1, 30, 700]))
            spec.backoffMax = UInt32(random.element(of: [0, 50, 1_000]))
        }
        if setting.has(.deadlines), random.happens(200) {
            spec.deadline = UInt32(random.element(of: [1, 40, 900, 15_000]))
        }
        if setting.has(.notIdempotent), !isPlain, random.happens(250) { spec.isIdempotent = false }
        if setting.has(.priorities) { spec.priority = Int8(random.number(-10...10)) }
        if setting.has(.timeouts), random.happens(150) {
            spec.timeout = .milliseconds(Int64(random.number(1...Int(mean.inMilliseconds) * 2 + 2)))
        }
        if setting.has(.largeValues) {
            spec.valueBytes = random.element(of: setting.valueSizes)
        }
        if setting.has(.opaqueValues), spec.codec == .pickle { spec.isOpaque = random.happens(150) }
        if setting.has(.stubborn), random.happens(200) { spec.isStubborn = true }
        spec.grace = random.element(of: [
            .milliseconds(5), .milliseconds(200), .milliseconds(200), TaskSpec.longestGrace,
        ])
        if !setting.requests.isEmpty, !isPlain, random.happens(400) {
            spec.request = random.element(of: setting.requests)
        }
        if !isPlain { drawBackend(setting, &spec, &random) }
        if spec.behaviour == .parent { spec.askBeforeWaiting(setting, &random) }
        return spec
    }

    /// Generates the dependencies for one batch of tasks, as sequence numbers. `first` is the number of the
    /// first task in the batch. `known` contains earlier tasks that may still be used.
    static func shape(
        _ setting: Setting, first: UInt64, known: [UInt64], most: Int, _ random: inout RandomNumbers
    ) -> [[UInt64]] {
        if setting.has(.chains), random.happens(400) {
            let count = min(most, random.element(of: [2, 5, 12, 40]))
            return (0..<count).map { $0 == 0 ? [] : [first + UInt64($0) - 1] }
        }
        let count = min(most, random.element(of: [1, 1, 2, 4, 9]))
        var batch: [[UInt64]] = []
        guard setting.has(.graphs) else { return [[UInt64]](repeating: [], count: count) }
        let form = random.below(6)
        if form == 5 {
            // Each task depends twice on the one before it. If the first one fails, every other one must
            // fail once.
            let length = min(most, random.element(of: [5, 30]))
            return (0..<length).map { $0 == 0 ? [] : [UInt64](repeating: first + UInt64($0) - 1, count: 2) }
        }
        for number in 0..<count {
            let own = first + UInt64(number)
            var dependencies: [UInt64] = []
            switch form {
            case 0: break
            case 1: if number > 0 { dependencies = [own - 1] }
            case 2: if number > 0 { dependencies = [first] }
            case 3: if number == count - 1, number > 0 { dependencies = Array(first..<own) }
            case _:
                for _ in 0..<random.below(4) where !known.isEmpty || number > 0 {
                    let inside = number > 0 && (known.isEmpty || random.happens(500))
                    dependencies.append(
                        inside ? first + UInt64(random.below(number)) : random.element(of: known))
                }
            }
            batch.append(dependencies)
        }
        return batch
    }
}
