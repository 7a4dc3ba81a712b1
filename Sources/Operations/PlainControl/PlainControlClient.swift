internal import FoundationEssentials
internal import Posix
package import SchedulerServer
package import TaskModel
package import Wire

/// Asks a `PlainControlService` what `SchedulerControl` is asked in the scheduler's process. Each question
/// has its own connection, so it also reaches a cluster that was started again since the last one.
package struct PlainControlClient: Sendable {
    private let path: String

    package init(path: String) { self.path = path }

    package func status() async throws(ControlError) -> ClusterStatus { try await ask(.status) }
    package func process() async throws(ControlError) -> ProcessFigures { try await ask(.process) }
    package func nodes() async throws(ControlError) -> [NodeStatus] { try await ask(.nodes) }

    package func tasks(
        _ filter: TaskFilter, limit: Int, after cursor: TaskCursor?
    ) async throws(ControlError) -> TaskPage {
        try await ask(.tasks(filter: filter, limit: limit, after: cursor))
    }

    package func explain(_ id: TaskID) async throws(ControlError) -> TaskExplanation {
        try await ask(.explain(task: id))
    }

    package func output(of id: TaskID) async throws(ControlError) -> TaskOutput {
        try await ask(.output(task: id))
    }

    package func cancel(_ id: TaskID) async throws(ControlError) -> Bool { try await ask(.cancel(task: id)) }

    /// The reply of a service, which may be an error.
    package func call(_ service: String, verb: String, name: String, arguments: NeutralValue = .null)
        async throws -> ServiceReply
    {
        let bytes = Data(try arguments.encoded())
        let answer: PlainReply = try await ask(
            .call(service: service, verb: verb, name: name, arguments: bytes))
        return try answer.reply()
    }

    private func ask<Answer: Codable & Sendable>(_ question: PlainQuestion) async throws(ControlError)
        -> Answer
    {
        let response: [UInt8]?
        do {
            let socket = LineSocket(try FileDescriptor.connected(toUnixSocket: path))
            // A connected Unix socket always names its peer, so only the comparison of the users can fail.
            guard (try? socket.descriptor.requireOwnUser()) != nil else {
                throw ControlError.failed("it belongs to another user; run the command as that user")
            }
            try await socket.send(try PlainMessage(body: question).line())
            response = try await socket.receive(bytesMax: Limits.plainResponseBytesMax)
        } catch {
            throw .failed("the cluster at \(path) cannot be asked: \(error)")
        }
        guard let response else { throw .stopped }
        return try PlainMessage<Answer>.body(of: response, from: "the cluster", to: "this command")
    }
}
