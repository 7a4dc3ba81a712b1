// Answers `isthmus doctor`, and passes its questions on to workers. It stores nothing.

import Posix
import Services
import TaskModel
import Wire

extension Limits {
    /// How long a question waits for its worker. It is more than the worker gives its own program.
    static let checkAnswerTimeout: Microseconds = 70_000_000
    /// Enough for the ports of some hundred workers.
    static let checkQuestionBytesMax = 64 << 10
}

final class CheckService: UnstoredService {
    let name = "checks"
    private let inspector: Inspector

    private var open: [Int64: (call: Call, worker: SessionID, until: Microseconds)] = [:]
    /// It follows the clock, so that a late answer to an earlier scheduler fits no question.
    private var lastNumber: Int64 = 0

    var wakeUp: Microseconds { open.values.reduce(.max) { min($0, $1.until) } }

    init(inspector: Inspector) { self.inspector = inspector }

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        switch call.verb {
        case "list":
            _ = try call.arguments()
            host.answer(call, listing(host))
        case "ask": try ask(call, host)
        default: throw call.unknownVerb
        }
    }

    private func listing(_ host: ServiceHost) -> NeutralValue {
        let rows = inspector.workerNodes().map { node in
            NeutralValue(pairs: [
                "session": .string("\(node.session)"), "name": .string(node.name),
                "host": .string(node.host), "backend": .string(node.backend),
                "python": .string(node.python ?? ""), "cloudpickle": .string(node.cloudpickle ?? ""),
                "answers": .bool(host.workers[node.session]?.contains(name) == true),
            ])
        }
        return NeutralValue(pairs: [
            "version": .string(ProductVersion.text), "host": .string(hostName()),
            "time": .int(WallClock.sinceUnixEpoch.nanoseconds / 1_000),
            "chunks": .string(inspector.chunkAddress ?? ""), "workers": .array(rows),
        ])
    }

    private func ask(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let question = try call.arguments("survey").text("survey") ?? ""
        guard let number = UInt64(call.name, radix: 16),
            host.workers[SessionID(number)]?.contains(name) == true
        else { throw ServiceFailure(.lost, "the worker has left, or is of a release without checks") }
        lastNumber = max(lastNumber + 1, host.now)
        guard question.utf8.count <= Limits.checkQuestionBytesMax,
            let message = try? NeutralValue(pairs: ["number": .int(lastNumber), "survey": .string(question)])
                .encoded()
        else { throw ServiceFailure(.tooLarge, "a survey has at most \(Limits.checkQuestionBytesMax) bytes") }
        open[lastNumber] = (call, SessionID(number), host.now + Limits.checkAnswerTimeout)
        host.send(message, of: self, to: SessionID(number))
    }

    func take(_ message: [UInt8], from worker: SessionID, _ host: ServiceHost) {
        guard let answer = try? NeutralValue(decoding: message), case .int(let number)? = answer["number"],
            let question = open[number], question.worker == worker
        else { return }
        open[number] = nil
        if question.call.isOpen { host.answer(question.call, answer) }
    }

    func decide(_ host: ServiceHost) {
        for (number, question) in open
        where !question.call.isOpen || host.now >= question.until || host.workers[question.worker] == nil {
            open[number] = nil
            guard question.call.isOpen else { continue }
            host.fail(question.call, ServiceFailure(.lost, "the worker has left, or does not answer"))
        }
    }
}
