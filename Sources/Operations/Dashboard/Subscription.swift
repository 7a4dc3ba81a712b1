internal import HTTPTypes
internal import HummingbirdCore
internal import Inspection
internal import NIOCore
internal import TaskModel

/// The views that a page shows, asked for as `/events?KEY=VIEW&KEY=VIEW%3FARGUMENTS`. Each second it gets a
/// server-sent event with one JSON object, which has the answers that have changed under their keys.
struct Subscription: Sendable {
    private var wanted: [(key: String, view: View, target: Target)] = []

    init(_ arguments: [String: String], views: [View]) throws(Reply) {
        guard (1...Limits.dashboardViewsPerPageMax).contains(arguments.count) else {
            throw Reply(
                .badRequest,
                error: "name 1 to \(Limits.dashboardViewsPerPageMax) views, as in /events?now=overview")
        }
        for (key, text) in arguments {
            guard key.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }) else {
                throw Reply(.badRequest, error: "a key consists of letters, digits and underscores")
            }
            let target = try Target(text)
            let view = try views.served(as: target.path)
            if view.isAction { throw Reply(.badRequest, error: "\(view.name) is an action; use POST") }
            wanted.append((key, view, target))
        }
    }

    /// Nothing is queued: a write waits for the reader, and a slow one misses rounds.
    func send(
        _ answers: SharedAnswers, to writer: consuming ResponseWriter, while isAllowed: () -> Bool
    ) async throws {
        var body = try await writer.writeHead(Reply.head(.ok, type: "text/event-stream"))
        var sent: [String: ByteBuffer] = [:]
        while isAllowed() {
            var event = ByteBuffer(string: "data: {")
            var separator = ""
            for (key, view, target) in wanted {
                let answer = await answers.answer(of: view, to: target)
                if sent.updateValue(answer, forKey: key) == answer { continue }
                event.writeString("\(separator)\"\(key)\":")
                event.writeImmutableBuffer(answer)
                separator = ","
            }
            event.writeString("}\n\n")
            try await body.write(event)
            try await answers.waitForNextRound()
        }
        try await body.finish(nil)
    }
}
