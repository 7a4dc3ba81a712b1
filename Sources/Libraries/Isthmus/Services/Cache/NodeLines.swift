import CacheCore
import CacheWire
import Posix
import SessionTransport
import TaskModel

/// The line to a node has ended, or could not be made.
struct LineEnded: Error {
    let wasSent: Bool
}

/// The lines of this process to the nodes on its machine, and the one thread that serves them.
final class NodeLines {
    /// A reply, and the counters that guard near copies of it.
    typealias Answer = (reply: CacheReply, counters: SharedCounters?)

    private struct Sending: Sendable {
        let request: CacheRequest
        let node: NodeID
        let answer: Promise<Answer>
    }

    private final class Line {
        let line: CacheLine
        /// By the id of the client, which has one open request.
        var open: [UInt64: (sequence: UInt64, answer: Promise<Answer>)] = [:]

        init(to node: NodeID) throws { line = try CacheLine(to: node) }
    }

    private static let shared = ClientMutex<Mailbox<Sending>?>(nil)

    /// The answer fails with `LineEnded`.
    static func send(_ request: CacheRequest, to node: NodeID) throws -> Promise<Answer> {
        let mailbox = try shared.withLock { mailbox in
            if let mailbox { return mailbox }
            // Each caller waits for its answer, so they bound it.
            let made = try Mailbox<Sending>(capacity: .max)
            var poller: Poller? = try Poller()
            try poller?.watch(made.pollDescriptor, token: 0)
            let handed = Handed(poller.take())
            // It lasts as long as the process.
            _ = try OSThread(name: "isthmus cache") {
                if let poller = handed.poller.withLock({ $0.take() }) { NodeLines(made, poller).run() }
            }
            mailbox = made
            return made
        }
        let answer = Promise<Answer>()
        try mailbox.post(Sending(request: request, node: node, answer: answer))
        return answer
    }

    private final class Handed: Sendable {
        let poller: ClientMutex<Poller?>

        init(_ poller: consuming sending Poller?) { self.poller = ClientMutex(poller) }
    }

    private let mailbox: Mailbox<Sending>
    private var poller: Poller
    /// The id of a node is the token of its line.
    private var lines: [NodeID: Line] = [:]
    private var buffer = [UInt8](repeating: 0, count: Limits.socketReadBytesMax)

    private init(_ mailbox: Mailbox<Sending>, _ poller: consuming Poller) {
        self.mailbox = mailbox
        self.poller = poller
    }

    private func run() {
        var sendings: [Sending] = []
        while true {
            // It only fails for a descriptor that is not a poller.
            let ready = (try? poller.wait(until: .distantFuture, now: .origin)) ?? []
            mailbox.takeAll(into: &sendings)
            for sending in sendings { queue(sending) }
            for node in Set(ready.map(\.token) + sendings.map(\.node)) { serve(node) }
            sendings.removeAll()
        }
    }

    private func queue(_ sending: Sending) {
        do {
            let line = try lines[sending.node] ?? connect(to: sending.node)
            line.open[sending.request.client] = (sending.request.sequence, sending.answer)
            line.line.output.append(LineMessage.request(sending.request).encoded)
        } catch {
            sending.answer.resolve(.failure(LineEnded(wasSent: false)))
        }
    }

    private func connect(to node: NodeID) throws -> Line {
        let line = try Line(to: node)
        try poller.watch(line.line.socket.rawValue, token: node)
        lines[node] = line
        return line
    }

    private func serve(_ node: NodeID) {
        guard let line = lines[node] else { return }
        do {
            try line.line.flush(poller, token: node)
            var messages: [EncodedMessage] = []
            try line.line.read(with: &buffer, into: &messages)
            for case .reply(let reply)? in messages.map(LineMessage.init)
            where line.open[reply.client]?.sequence == reply.sequence {
                line.open.removeValue(forKey: reply.client)?.answer.resolve(
                    .success((reply, line.line.counters)))
            }
        } catch {
            try? poller.unwatch(line.line.socket.rawValue)
            lines[node] = nil
            for open in line.open.values { open.answer.resolve(.failure(LineEnded(wasSent: true))) }
        }
    }
}
