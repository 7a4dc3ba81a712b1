import TaskModel

/// Keeps a `map` going while object stores cannot spill.
///
/// Later results can fill a store, so that the next one in order finds no room. They are then fetched, and
/// released in the cluster. Otherwise they stay there, because a store can spill them and the client cannot.
final class MapRoom: Sendable {
    private struct State {
        /// The chunks that have not been taken or released, by sequence number.
        var later: [UInt64: TaskEntry] = [:]
        var awaited: TaskID?
    }

    /// The scheduler tries a task that found no room again after a second. Fetching and releasing take one
    /// interval each.
    static let interval = Duration.milliseconds(250)

    private let state = ClientMutex(State())

    func add(_ entry: TaskEntry) { state.withLock { $0.later[entry.id.sequence] = entry } }

    func beginWait(for task: TaskID) {
        state.withLock { state in
            state.later[task.sequence] = nil
            state.awaited = task
        }
    }

    func endWait() { state.withLock { $0.awaited = nil } }

    /// Runs until it is cancelled.
    func watch(_ session: ClientSession) async {
        var (last, isShort) = (TaskID?.none, false)
        // The sleep only throws when this is cancelled.
        while (try? await Task.sleep(for: Self.interval)) != nil {
            let (awaited, later) = state.withLock { ($0.awaited, Array($0.later.values)) }
            defer { last = awaited }
            let large = awaited != nil && awaited == last ? later.filter(Self.hasLargeValue) : []
            if !large.isEmpty, !isShort {
                // If the session has ended, the tasks of the map report that.
                isShort = (try? await session.memory())?.contains { !$0.trouble.isEmpty } == true
            }
            for entry in large where isShort { takeOut(entry, of: session) }
        }
    }

    private static func hasLargeValue(_ entry: TaskEntry) -> Bool {
        guard case .outcome(let outcome)? = entry.end else { return false }
        return outcome.isLeft || outcome.valueBytes > Limits.objectBytesMin
    }

    private func takeOut(_ entry: TaskEntry, of session: ClientSession) {
        guard entry.value != nil else { return session.want(entry.id) }
        state.withLock { $0.later[entry.id.sequence] = nil }
        session.abandon(entry.id)
    }
}
