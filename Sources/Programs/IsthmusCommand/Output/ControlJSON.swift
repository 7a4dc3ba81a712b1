// The messages of the control API as `--json` prints them; see docs/reference/metrics.md. Protobuf's own JSON
// would leave out zeros and empty texts, and spell the states differently.

internal import ControlAPI
internal import ControlServer
internal import Inspection
internal import SchedulerServer
internal import Wire

extension Isthmus_Control_V1_StatusResponse {
    var json: JSONObject {
        let unfinished = tasks.waiting + tasks.ready + tasks.assigned + tasks.running
        let counts: JSONObject = [
            "waiting": tasks.waiting, "ready": tasks.ready, "assigned": tasks.assigned,
            "running": tasks.running, "unfinished": unfinished, "kept": tasks.kept,
        ]
        let sums: JSONObject = [
            "submitted": totals.submitted, "duplicates": totals.duplicates, "values": totals.values,
            "exceptions": totals.exceptions, "cancelled": totals.cancelled, "lost": totals.lost,
            "timed_out": totals.timedOut, "refused": totals.refused,
        ]
        let series: [JSONObject] = metrics.map { ["name": $0.name, "labels": $0.labels, "value": $0.value] }
        return [
            "name": name, "version": version, "epoch": epoch, "uptime_us": uptimeUs, "pid": pid,
            "addresses": addresses, "resident_bytes": residentBytes, "payload_bytes": payloadBytes,
            "stopping": stopping, "state_trouble": stateTrouble, "clients": clients, "workers": workers,
            "slots": slots, "resources": resources.map(\.json), "tasks": counts, "totals": sums,
            "stores": stores.map(\.json), "values_lost": valuesLost, "values_recomputed": valuesRecomputed,
            "metrics": series,
        ]
    }
}

extension Isthmus_Control_V1_Node {
    var workerJSON: JSONObject {
        let devices: [JSONObject] = gpus.map { ["name": $0.name, "taken": $0.taken] }
        return [
            "id": id, "state": state.text, "name": name, "host": host, "pid": pid, "python": python,
            "python_executable": pythonExecutable, "cloudpickle": cloudpickle,
            "swift_functions": swiftFunctions, "labels": labels, "slots": slots, "running": running,
            "queued": queued, "resident_bytes": residentBytes, "memory_limit_bytes": memoryLimitBytes,
            "connected_us": connectedUs, "silent_us": silentUs, "resources": resources.map(\.json),
            "gpus": devices, "store": hasStore ? store.json : nil, "usage": reportedUsage, "paused": paused,
        ]
    }

    var clientJSON: JSONObject {
        [
            "id": id, "state": state.text, "name": name, "host": host, "pid": pid, "python": python,
            "cloudpickle": cloudpickle, "unfinished": tasks, "connected_us": connectedUs,
            "silent_us": silentUs,
        ]
    }
}

extension Isthmus_Control_V1_Resource {
    var json: JSONObject { ["name": name, "offered": offered, "taken": taken] }
}

extension Isthmus_Control_V1_Store {
    var json: JSONObject {
        [
            "node": node, "name": name, "memory_bytes": memoryBytes, "memory_max_bytes": memoryMaxBytes,
            "spilled_bytes": spilledBytes, "spill_max_bytes": spillMaxBytes, "objects": objects,
            "waiting": waiting, "transfers": transfers, "received_bytes": receivedBytes,
            "sent_bytes": sentBytes, "relayed_bytes": relayedBytes, "trouble": trouble,
        ]
    }
}

extension Isthmus_Control_V1_TaskSummary {
    var json: JSONObject {
        [
            "task": task, "name": name, "kind": kind, "state": state.text, "attempt": attempt,
            "worker": worker.nonEmpty, "worker_name": workerName.nonEmpty, "age_us": ageUs,
            "ran_us": hasRanUs ? ranUs : nil, "status": status.nonEmpty, "reason": reason.nonEmpty,
        ]
    }
}

extension Isthmus_Control_V1_ExplainTaskResponse {
    var json: JSONObject {
        [
            "task": task.json, "summary": summary, "details": details, "dependencies": dependencies,
            "parent": parent,
        ]
    }
}

extension Isthmus_Control_V1_TaskState {
    /// The name in listings, which `--state` also accepts.
    var text: String { value?.rawValue ?? "unknown" }
}

extension String {
    var nonEmpty: String? { isEmpty ? nil : self }
}
