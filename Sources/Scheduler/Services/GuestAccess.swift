// All that a token of the control API permits in services. docs/deploy/security.md has the same table.

import TaskModel
import Wire

extension Call {
    /// A new verb is closed to guests until it is listed here. None may define a task or carry code.
    private static let guestVerbs: [String: [String]] = [
        "actors": ["list", "find", "kill"],
        "caches": ["list", "list_demand", "open", "drop"],
        "counters": ["list", "get", "wait", "add", "set"],
        "debugging": ["stack"],
        "events": ["list", "get", "wait", "add", "set"],
        "executors": ["restart"],
        "jobs": [
            "list", "list_page", "list_functions", "list_totals", "list_counts", "list_memory", "status",
            "show", "steps", "cancel", "cancel_many", "retry", "run_now", "delete", "pause", "resume",
        ],
        "locks": ["list", "acquire", "release"],
        "nodes": ["list"],
        "queues": [
            "list", "list_backlogs", "peek", "put", "consume", "ack", "nack", "configure", "purge", "refill",
            "delete", "unserve", "pause", "resume",
        ],
        "schedules": ["list", "remove", "pause", "resume", "run"],
        "streams": ["list"],
        "topics": ["list", "publish", "subscribe"],
    ]

    /// The forms of the names whose messages Isthmus itself trusts. These say what is to run, or have pickles
    /// inside plain bytes, so no look at a value could tell that it is harmless.
    private static let trustedNames = ["queues": "celery/APP/QUEUE", "topics": "isthmus.optuna/ID"]

    func checkAsGuest() throws(ServiceFailure) {
        let verbs = Self.guestVerbs[service.name] ?? []
        guard verbs.contains(verb) else {
            let others = verbs.isEmpty ? "" : ", only \(verbs.joined(separator: ", "))"
            throw ServiceFailure(
                .denied,
                "the control API has no verb \(verb.prefix(64)) of \(service.name)\(others); use a client")
        }
        if values.contains(where: { $0.codec == .pickle }) {
            throw ServiceFailure(.denied, "the control API takes no pickles, because they run code when read")
        }
        if !values.isEmpty, let form = Self.trustedNames[service.name], hasName(like: form) {
            throw ServiceFailure(
                .denied,
                "the control API cannot send to \(service.name) with a name like \(form), because their "
                    + "messages can run code; use a client, or another name")
        }
    }

    /// It compares bytes, because a slash with a combining mark after it is another character.
    private func hasName(like form: String) -> Bool {
        let slash = UInt8(ascii: "/")
        let parts = Array(name.utf8).split(separator: slash, omittingEmptySubsequences: false)
        let wanted = Array(form.utf8).split(separator: slash, omittingEmptySubsequences: false)
        return parts.count >= wanted.count && parts[0] == wanted[0]
    }
}
