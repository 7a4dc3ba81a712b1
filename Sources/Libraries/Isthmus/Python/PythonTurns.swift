/// Lets callers go on one at a time, in order. Of the calls that an interpreter has put off, only the first
/// is sent again when a block ends, or each block would cost a round trip for each call that waits.
final class PythonTurns: Sendable {
    let patience = PythonPatience()
    private let waiting = ClientMutex<[Promise<Void>]>([])

    /// The promise is resolved when all earlier callers have left.
    func join() -> Promise<Void> {
        let turn = Promise<Void>()
        advance { $0.append(turn) }
        return turn
    }

    /// Joins and waits for the turn. Throws `CancellationError`.
    func enter() async throws -> Promise<Void> {
        let turn = join()
        await turn.wait()
        if turn.isDone { return turn }
        leave(turn)
        throw CancellationError()
    }

    func leave(_ turn: Promise<Void>) {
        advance { waiting in
            if let index = waiting.firstIndex(where: { $0 === turn }) { waiting.remove(at: index) }
        }
    }

    private func advance(after change: (inout [Promise<Void>]) -> Void) {
        let first = waiting.withLock { waiting in
            change(&waiting)
            return waiting.first
        }
        first?.resolve(.success(()))
    }
}
