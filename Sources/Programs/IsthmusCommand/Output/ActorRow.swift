internal import Inspection
internal import Isthmus
internal import SchedulerServer
internal import TaskModel
internal import Wire

/// A living actor, for `isthmus actors` and the view `actors`.
struct ActorRow: Encodable, Sendable {
    let id, type, language, state: String
    let name, worker: String?
    let concurrency, runningCalls, waitingCalls, endedCalls, restarts: Int64
    /// Nil: no limit.
    let restartsLeft: Int64?

    /// Reads an element of the answer to the verb `list`.
    init(_ row: NeutralValue) {
        func number(_ key: String) -> Int64? { if case .int(let number)? = row[key] { number } else { nil } }
        (id, type, state) = (row["id"]?.string ?? "", row["type"]?.string ?? "", row["state"]?.string ?? "")
        language = number("kind") == Int64(ExecutorKind.swift.rawValue) ? "swift" : "python"
        (name, worker) = (row["name"]?.string.flatMap { $0.isEmpty ? nil : $0 }, row["worker"]?.string)
        (runningCalls, waitingCalls) = (number("running_calls") ?? 0, number("waiting_calls") ?? 0)
        (concurrency, endedCalls) = (number("concurrency") ?? 1, number("calls") ?? 0)
        restarts = number("restarts") ?? 0
        restartsLeft = number("restarts_left").flatMap { $0 == Int64(UInt16.max) ? nil : $0 }
    }

    /// A field without a value is null, where a synthesized method would leave it out.
    func encode(to encoder: any Encoder) throws {
        let texts = [
            "id": id, "name": name, "type": type, "language": language, "state": state, "worker": worker,
        ]
        let numbers = [
            "concurrency": concurrency, "running_calls": runningCalls, "waiting_calls": waitingCalls,
            "ended_calls": endedCalls, "restarts": restarts, "restarts_left": restartsLeft,
        ]
        let fields = texts.mapValues { $0.map(DynamicValue.string) }
            .merging(numbers.mapValues { $0.map(DynamicValue.int) }) { text, _ in text }
        try fields.encode(to: encoder)
    }

    static func all(in list: NeutralValue) -> [ActorRow] {
        if case .array(let rows) = list { rows.map(ActorRow.init) } else { [] }
    }

    static func view(of control: SchedulerControl) -> View {
        View("actors") { _ in ["actors": try await control.listing(of: "actors").map(ActorRow.init)] }
    }
}
