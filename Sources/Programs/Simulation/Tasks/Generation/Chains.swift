// Long chains of short tasks, which workers run without asking the scheduler between two steps.

import TaskModel

extension TaskGenerator {
    /// A chain of tasks. Some of its steps also need the value of another task, which is in the same batch.
    ///
    /// - Parameters:
    ///   - first: the sequence number of the first task.
    ///   - last: the task that the client submitted before. The chain may go on from there.
    static func chain(
        _ setting: Setting, _ faults: FaultPlan, first: UInt64, last: UInt64?, most: Int,
        _ random: inout RandomNumbers
    ) -> [(spec: TaskSpec, dependencies: [UInt64])] {
        let length = min(most, random.element(of: [1, 1, 3, 12, 50]))
        let codec: Codec = random.happens(200) ? .neutral : .pickle
        var previous = random.happens(600) ? last : nil
        var steps: [(spec: TaskSpec, dependencies: [UInt64])] = []
        while steps.count < length {
            var dependencies: [UInt64] = []
            if let previous { dependencies.append(previous) }
            if previous != nil, steps.count + 1 < length, random.happens(50) {
                steps.append((step(codec, setting, faults, &random), []))
                dependencies.insert(first + UInt64(steps.count) - 1, at: random.below(2))
            }
            steps.append((step(codec, setting, faults, &random), dependencies))
            previous = first + UInt64(steps.count) - 1
        }
        // While it runs, the client may add further steps.
        if !steps.isEmpty, random.happens(250) {
            steps[steps.count - 1].spec.duration = random.interval(.milliseconds(8), .milliseconds(30))
        }
        return steps
    }

    /// A task that can follow another one directly. Few steps have special options, because a chain ends with
    /// the first one that fails.
    private static func step(
        _ codec: Codec, _ setting: Setting, _ faults: FaultPlan, _ random: inout RandomNumbers
    ) -> TaskSpec {
        let drawn = spec(setting, faults, &random)
        var step = TaskSpec()
        step.function = drawn.function
        step.program = drawn.function
        step.codec = codec
        step.duration = drawn.duration
        step.priority = drawn.priority
        step.grace = drawn.grace
        step.isStubborn = drawn.isStubborn
        step.retries = drawn.retries
        step.backoff = drawn.backoff
        step.backoffMax = drawn.backoffMax
        step.valueBytes = min(drawn.valueBytes, random.happens(50) ? 100_000 : 100)
        if setting.has(.notIdempotent) { step.isIdempotent = !random.happens(50) }
        if setting.has(.retries), random.happens(50) {
            step.behaviour = .raises(times: 1)
            step.retries = 1
        }
        if setting.has(.endless), random.happens(20) { step.behaviour = .endless }
        if step.behaviour == .endless, !setting.has(.cancels) || random.happens(300) {
            step.timeout = .milliseconds(Int64(random.number(1...5)))
        }
        guard random.happens(150), step.behaviour == .value else { return step }
        if drawn.behaviour != .endless { step.behaviour = drawn.behaviour }
        step.timeout = drawn.timeout
        step.deadline = drawn.deadline
        return step
    }
}
