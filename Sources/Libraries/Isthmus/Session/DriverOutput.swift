import TaskModel
import Wire

/// A driver is a whole program, so its output is forwarded while it runs. This knows what is printed already.
final class DriverOutput: Sendable {
    private struct Position {
        var attempt: UInt32 = 0
        /// In standard output and standard error.
        var offsets = [0, 0]
    }

    private let positions = ClientMutex<[TaskID: Position]>([:])

    /// Asks the scheduler for the output of a driver that has started, until it has ended.
    func follow(_ entry: TaskEntry, in session: ClientSession) {
        guard positions.withLock({ $0[entry.id] == nil }) else { return }
        positions.withLock { $0[entry.id] = Position() }
        let endpoint = ServiceEndpoint(session, "actors", "output", isOfTasks: false)
        Task.detached {
            while entry.end == nil, await self.ask(endpoint, about: entry) {
                // It throws only on cancellation, and nobody has this task to cancel it.
                try? await Task.sleep(for: Limits.pythonOutputInterval)
            }
        }
    }

    /// What is left to print of the outcome.
    func rest(_ outcome: ReceivedOutcome, of task: TaskID) -> [OutputPiece] {
        var position = positions.withLock { $0.removeValue(forKey: task) } ?? Position()
        guard outcome.head.reason != .dependencyFailed else { return [] }
        let parts = outcome.parts.filter { [.standardOutput, .standardError].contains($0.kind) }
        return parts.map {
            Self.new(in: OutputPiece(outcome.head.attempt, $0.kind, part: $0.bytes.array), &position)
        }
    }

    /// Returns false if the session has ended.
    private func ask(_ endpoint: ServiceEndpoint, about entry: TaskEntry) async -> Bool {
        guard let known = positions.withLock({ $0[entry.id] }) else { return false }
        let answered = Promise<Void>()
        let arguments: ServiceArguments = [
            "task": .string("\(entry.id)"), "attempt": NeutralValue(Int(known.attempt)),
            "offsets": .array(known.offsets.map { NeutralValue($0) }),
        ]
        // Replies and outcomes arrive on one thread. After a failure, the outcome brings the output.
        let request = try? endpoint.post("output", arguments, kind: .awaited) { reply in
            if case .success(let reply) = reply, case .array(let rows) = reply.value {
                self.take(rows, of: entry.id, endpoint.session.forwarder)
            }
            answered.resolve(.success(()))
        }
        if request != nil { await answered.wait() }
        return request != nil
    }

    private func take(_ rows: [NeutralValue], of task: TaskID, _ forwarder: OutputForwarder) {
        guard var position = positions.withLock({ $0[task] }) else { return }
        var pieces: [OutputPiece] = []
        for case .array(let row) in rows where row.count == 4 {
            guard case (.int(let number), .int(let stream), .int(let offset)) = (row[0], row[1], row[2]),
                case .bytes(let bytes) = row[3], let kind = OutcomePart(rawValue: UInt8(clamping: stream))
            else { continue }
            let attempt = AttemptID(task: task, number: UInt32(clamping: number))
            pieces.append(
                Self.new(in: OutputPiece(attempt, kind, offset: Int(offset), bytes: bytes.array), &position))
        }
        if forwarder.show(pieces) { positions.withLock { $0[task] = position } }
    }

    /// The part of a piece that comes after the position, with a note if something is missing before it.
    private static func new(in piece: OutputPiece, _ position: inout Position) -> OutputPiece {
        if piece.attempt.number > position.attempt { position = Position(attempt: piece.attempt.number) }
        var new = OutputPiece(piece.attempt, piece.kind, offset: piece.offset, bytes: [])
        guard piece.attempt.number == position.attempt else { return new }
        let stream = piece.kind == .standardError ? 1 : 0
        let shown = position.offsets[stream] - piece.offset
        new.bytes = OutputPiece.note(missing: -shown) + piece.bytes.dropFirst(max(0, shown))
        position.offsets[stream] = max(position.offsets[stream], piece.end)
        return new
    }
}
