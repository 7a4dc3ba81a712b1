// What the worlds of objects and of failovers have in common: events are closures in virtual time, and a run
// ends at the first broken promise.

import TaskModel

/// `Situation` is what a large campaign must have met.
class SmallWorld<Situation: CaseIterable & RawRepresentable> where Situation.RawValue == UInt8 {
    let options: SimulationOptions
    var random: RandomNumbers
    var hash = TraceHash()
    private(set) var now = Instant.origin
    private(set) var steps = 0
    private(set) var violation: Violation?
    private(set) var situations = Tally<Situation>()
    /// Nil unless the run is traced.
    private(set) var story: [String]?
    private var queue = EventQueue<() -> Void>()
    private let stepsMax: Int

    /// - Parameter stepsMax: far more events than a run has that ends.
    init(_ options: SimulationOptions, random: RandomNumbers, stepsMax: Int, isTraced: Bool) {
        self.options = options
        self.random = random
        self.stepsMax = stepsMax
        story = isTraced ? [] : nil
    }

    final var nextEventAt: Instant { queue.nextInstant }

    final func plan(at instant: Instant, _ event: @escaping () -> Void) { queue.plan(event, at: instant) }
    final func plan(after time: Interval, _ event: @escaping () -> Void) { plan(at: now + time, event) }
    final func count(_ situation: Situation) { situations.count(situation) }

    final func note(_ text: @autoclosure () -> String) {
        if story != nil, violation == nil { story?.append("\(now.nanoseconds / 1_000) us: \(text())") }
    }

    final func expect(_ holds: Bool, _ promise: @autoclosure () -> String, _ task: TaskID? = nil) {
        if !holds, violation == nil { violation = Violation(promise: promise(), task: task) }
    }

    final func attempt(_ body: () throws -> Void) {
        do { try body() } catch { expect(false, "the scheduler sends what makes no sense: \(error)") }
    }

    final func run(for time: Interval) {
        let end = now + time
        while violation == nil, queue.nextInstant <= end, let (instant, event) = queue.takeNext() {
            now = max(now, instant)
            steps += 1
            hash.add(UInt64(now.nanoseconds))
            expect(steps < stepsMax, "the run does not end")
            event()
        }
        now = end
    }

    /// Describes the broken promise; nil if there is none.
    /// - Parameters:
    ///   - flag: chooses this world in `isthmus simulate`.
    ///   - topics: lines of the story with these words are shown like those about the task concerned.
    final func report(
        flag: String, commit: String, setting: @autoclosure () -> String, topics: [Substring] = [],
        story: @autoclosure () -> [String]
    ) -> String? {
        guard let violation else { return nil }
        let arguments = "--seed \(options.seed) --nodes \(options.nodes) --faults \(options.faults.rawValue)"
        let lines = [
            "broken promise: \(violation.promise)" + (violation.task.map { " (task \($0))" } ?? ""),
            "commit: \(commit)", "again: isthmus simulate \(flag) \(arguments) --trace FILE", setting(),
            "the end of the story (--trace writes all):",
        ]
        var story = story()
        if let task = violation.task {
            let wanted = Set(topics + ["\(task)"[...]])
            story.removeAll { line in wanted.isDisjoint(with: line.split { " ,:/()".contains($0) }) }
        }
        return (lines + story.suffix(storyLinesMax).map { "    " + $0 }).joined(separator: "\n")
    }
}

/// A report has to fit on a few screens.
private let storyLinesMax = 100
