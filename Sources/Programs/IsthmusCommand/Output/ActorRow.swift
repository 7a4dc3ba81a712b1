internal import Inspection
internal import SchedulerServer
internal import TaskModel

/// A living actor, for `isthmus actors` and the view `actors`.
struct ActorRow {
    let row: ServiceRow

    var name: String? { row.text("name")?.nonEmpty }
    var language: String { row.number("kind") == Int64(ExecutorKind.swift.rawValue) ? "swift" : "python" }
    /// Nil: no limit.
    var restartsLeft: Int64? { row.number("restarts_left").flatMap { $0 == Int64(UInt16.max) ? nil : $0 } }

    var json: JSONObject {
        [
            "id": row.text("id"), "name": name, "type": row.text("type"), "language": language,
            "state": row.text("state"), "worker": row.text("worker"),
            "concurrency": row.number("concurrency"), "running_calls": row.number("running_calls"),
            "waiting_calls": row.number("waiting_calls"), "ended_calls": row.number("calls"),
            "restarts": row.number("restarts"), "restarts_left": restartsLeft,
        ]
    }

    static func view(of control: SchedulerControl) -> View {
        View("actors") { _ in
            ["actors": try await control.listing(of: "actors").map { ActorRow(row: ServiceRow($0)).json }]
        }
    }
}
