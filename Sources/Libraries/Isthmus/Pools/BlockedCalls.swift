// The calls of a pool that wait for their arguments, outside its queue.

import PoolCore
import TaskModel

extension PoolDispatcher {
    /// Queues a call when the tasks among its arguments have ended.
    func unblock(_ call: PooledCall, after needs: [TaskEntry]) {
        if needs.isEmpty { return enqueue(blocked: call) }
        let missing = ClientMutex(needs.count)
        let ended: TaskEntry.Observer = { [weak self, weak call] _, _ in
            let isLast = missing.withLock { count in
                count -= 1
                return count == 0
            }
            if isLast, let call { self?.enqueue(blocked: call) }
        }
        for need in needs { need.whenEnded(ended) }
    }

    private func enqueue(blocked call: PooledCall) {
        update { state, _, now in
            guard case .blocked = call.place else { return }
            call.place = .queued
            let facts = state.queue.facts(of: call)
            state.queue.core.add(facts, now: now)
        }
    }

    /// Waits for the answers of pools among the arguments of a call, and puts them into its request.
    func complete(_ call: PooledCall, with arguments: PoolArguments, _ envelope: [UInt8]) async {
        do {
            let arguments = try await arguments.withSharesInserted(for: call.kind)
            let dependencies = try await arguments.call.tasks()
            let request = PooledCall.Request(
                encoding: arguments.call.encoding, envelope: envelope, rows: arguments.rows,
                dependencies: dependencies)
            state.withLock { _ in if !call.isOver { call.request = request } }
            unblock(call, after: dependencies.map(\.entry))
        } catch {
            let end = TaskEnd.failed(.unsent(call.kind.call, after: error))
            update { state, effects, _ in finish(call, end, &state, &effects) }
        }
    }
}
