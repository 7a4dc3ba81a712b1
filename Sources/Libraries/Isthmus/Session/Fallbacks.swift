/// Decides when to warn that tasks run elsewhere because the backend that they request is unavailable: once
/// when this begins, and once when the backend runs tasks again.
package struct Fallbacks {
    private var unavailable: Set<String> = []
    /// By backend: the last task that was submitted before the backend was available again. Earlier ones may
    /// still report the same outage.
    private var returned: [String: UInt64] = [:]

    package init() {}

    /// Called with the sequence number of each task that requests a backend, when the task has ended. Returns
    /// the text of a warning if there is something new.
    package mutating func ended(
        _ task: UInt64, requested: String, ranOn backend: String, choice: TaskOutcome.Choice?,
        hasValue: Bool, lastSubmitted: @autoclosure () -> UInt64
    ) -> String? {
        switch choice {
        case .fallback:
            guard task > returned[requested] ?? 0, unavailable.insert(requested).inserted else { return nil }
            return "the backend \(requested) is unavailable, so tasks that request it run elsewhere, now on "
                + "\(backend); with the option fallback: false they fail instead"
        case .requested:
            // Other outcomes may be those of tasks that the outage has ended.
            guard hasValue, unavailable.remove(requested) != nil else { return nil }
            returned[requested] = lastSubmitted()
            return "the backend \(requested) runs tasks again"
        case .onlyOption, .byKind, .fastest, .exploration, .nextBest, nil: return nil
        }
    }
}
