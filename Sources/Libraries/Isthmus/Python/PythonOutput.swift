import TaskModel
import Wire

/// Asks the scheduler what the running task of an interpreter has written. The outcome brings the rest.
final class PythonOutput: Sendable {
    private struct State {
        var running: [UInt64: TaskEntry] = [:]
        var isFollowing = false
    }

    private let endpoint: ServiceEndpoint
    private let state = ClientMutex(State())

    init(_ endpoint: ServiceEndpoint) { self.endpoint = endpoint }

    private func begin(_ entry: TaskEntry) {
        guard endpoint.session.forwarder.printsInterpreters else { return }
        let begins = state.withLock { state in
            state.running[entry.id.sequence] = entry
            return !exchange(&state.isFollowing, with: true)
        }
        if begins { Task.detached { await self.follow() } }
    }

    /// Returns when the output is printed, so that it comes before that of the caller's next line.
    nonisolated(nonsending) func value(of task: TaskHandle) async -> TaskEnd {
        if let end = await task.directValue() {
            if case .outcome(let outcome) = end, outcome.parts.count > 1 {
                await endpoint.session.forwarder.printed()
            }
            return end
        }
        begin(task.entry)
        let end = await task.value()
        state.withLock { $0.running[task.entry.id.sequence] = nil }
        await endpoint.session.forwarder.printed()
        return end
    }

    private func follow() async {
        var before: TaskID?
        while true {
            // It throws only on cancellation, and nobody has this task to cancel it.
            try? await Task.sleep(for: Limits.pythonOutputInterval)
            let oldest = state.withLock { state in
                state.isFollowing = !state.running.isEmpty
                return state.running.min { $0.key < $1.key }?.value
            }
            guard let oldest else { return }
            if exchange(&before, with: oldest.id) == oldest.id { await ask(about: oldest) }
        }
    }

    private func ask(about entry: TaskEntry) async {
        let (forwarder, answered) = (endpoint.session.forwarder, Promise<Void>())
        let offsets = forwarder.offsets(of: entry.id).map { NeutralValue($0) }
        let arguments: ServiceArguments = ["task": .string("\(entry.id)"), "offsets": .array(offsets)]
        // Replies and outcomes arrive on one thread, so nothing is printed twice. A failure only delays
        // output.
        let request = try? endpoint.post("output", arguments, kind: .awaited) { reply in
            if entry.end == nil, let streams = try? reply.get().value.decoded(as: [[UInt8]].self) {
                forwarder.arrived(live: streams, of: entry.id)
            }
            answered.resolve(.success(()))
        }
        if request != nil { await answered.wait() }
    }
}
