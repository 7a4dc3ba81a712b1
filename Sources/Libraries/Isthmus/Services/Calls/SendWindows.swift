import TaskModel

/// Bounds the unconfirmed messages of each queue and topic. They are separate, so that a full queue holds
/// back only its own producers.
final class SendWindows: Sendable {
    private struct Use {
        var calls = 0
        var bytes = 0
        /// Done when there is room again.
        var room: Promise<Void>?

        var isFull: Bool { calls >= Limits.unconfirmedCallsMax || bytes >= Limits.unconfirmedBytesMax }
    }

    private let uses = ClientMutex<[ExactName: Use]>([:])

    /// Counts a call. Suspends first while the window is full.
    nonisolated(nonsending) func enter(_ key: String, bytes: Int, _ session: ClientSession) async throws {
        while let room = tryToEnter(key, bytes: bytes) {
            await session.wait(for: room)
            try Task.checkCancellation()
        }
    }

    private func tryToEnter(_ key: String, bytes: Int) -> Promise<Void>? {
        uses.withLock { uses in
            var use = uses[key] ?? Use()
            defer { uses[key] = use }
            if use.isFull {
                use.room = use.room ?? Promise()
                return use.room
            }
            use.calls += 1
            use.bytes += bytes
            return nil
        }
    }

    func leave(_ key: String, bytes: Int) {
        let room = uses.withLock { uses -> Promise<Void>? in
            guard var use = uses[key] else { return nil }
            defer { uses[key] = use.calls == 0 ? nil : use }
            use.calls -= 1
            use.bytes -= bytes
            return use.isFull ? nil : use.room.take()
        }
        room?.resolve(.success(()))
    }
}
