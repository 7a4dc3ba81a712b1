import Logging
import Posix
import TaskModel
import Wire

extension Limits {
    /// How soon a prompt notices that its task has ended.
    fileprivate static let promptPollInterval = Interval.milliseconds(100)
}

/// Connects the terminal of this program with a task that has called `breakpoint()`. The scheduler sends one
/// prompt at a time; see docs/internals/debugging.md.
final class DebugConsole: Sendable {
    static var isAvailable: Bool {
        StandardStream.input.isTerminal && environmentVariable("PYTHONBREAKPOINT") != "0"
            && (StandardStream.output.isTerminal || StandardStream.error.isTerminal)
    }

    /// The clients of one program share its terminal.
    private static let terminal = ClientMutex(())
    private let inbox = ClientMutex((messages: [DebugMessage](), hasThread: false))

    func take(_ message: DebugMessage, of session: ClientSession) {
        do {
            try inbox.withLock { inbox in
                inbox.messages.append(message)
                if inbox.hasThread { return }
                try OSThread(name: "debugger") { self.serve(session) }.detach()
                inbox.hasThread = true
            }
        } catch {
            answer(message, ["refusal": .string("its client cannot start a thread: \(error)")], session)
        }
    }

    private func next() -> DebugMessage? {
        inbox.withLock { inbox in
            inbox.hasThread = !inbox.messages.isEmpty
            return inbox.hasThread ? inbox.messages.removeFirst() : nil
        }
    }

    private func serve(_ session: ClientSession) {
        while let message = next() {
            // Workers have all Python source that a Swift program has sent.
            let reply =
                message.kind == .sourceRequest ? [:] : Self.terminal.withLock { _ in show(message, session) }
            if let reply { answer(message, reply, session) }
        }
    }

    /// Returns nil if the message needs no answer, or no longer.
    private func show(_ message: DebugMessage, _ session: ClientSession) -> ServiceArguments? {
        (StandardStream.output.isTerminal ? StandardStream.output : .error).write(message.text)
        while message.kind == .prompt, !session.isOver, inbox.withLock({ $0.messages.isEmpty }) {
            guard StandardStream.input.isInForeground else {
                return ["refusal": .string("its client runs in the background of its terminal")]
            }
            if let line = StandardStream.input.readLine(within: Limits.promptPollInterval) {
                return ["text": .string(line)]
            }
        }
        return nil
    }

    private func answer(_ message: DebugMessage, _ arguments: ServiceArguments, _ session: ClientSession) {
        let endpoint = ServiceEndpoint(session, DebugMessage.service, "\(message.number)", isOfTasks: false)
        let report: @Sendable (Result<ServiceReply, any Error>) -> Void = { result in
            guard case .failure(let error) = result else { return }
            session.logger.warning("the debugger did not get the command", metadata: ["why": "\(error)"])
        }
        // As a change, it is also sent while the client closes.
        do { _ = try endpoint.post("answer", arguments, kind: .change, receive: report) } catch {
            report(.failure(error))
        }
    }
}
