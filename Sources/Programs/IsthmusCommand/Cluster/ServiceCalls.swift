internal import ControlAPI
internal import ControlServer
internal import FoundationEssentials
internal import GRPCCore
internal import Inspection
internal import LocalCluster
internal import SchedulerServer
internal import SwiftProtobuf
internal import TaskModel
internal import Wire

extension ControlOptions {
    /// Calls a verb of a service (docs/internals/services.md), and returns its reply.
    func ask(
        _ service: String, _ verb: String, _ name: String, arguments: NeutralValue = .null
    ) async throws -> (result: NeutralValue, values: [Isthmus_Broker_V1_Value]) {
        let request = try Isthmus_Broker_V1_CallRequest.with {
            ($0.service, $0.verb, $0.name, $0.form) = (service, verb, name, .msgpack)
            $0.arguments = try arguments.jsonText()
        }
        let response = try await withCluster { try await $0.call(request) }
        return (try NeutralValue(decoding: Array(response.result.msgpack)), response.values)
    }

    /// Pauses or resumes a function's jobs, a queue or a schedule, and says so.
    func setPaused(_ isPaused: Bool, _ service: String, _ name: String, noun: String, json: Bool) async throws
    {
        let changed = try await ask(service, isPaused ? "pause" : "resume", name).result == .bool(true)
        if json {
            return try JSONOutput.show(["name": name, "paused": isPaused, "changed": changed] as JSONObject)
        }
        let state =
            isPaused
            ? (changed ? "is paused" : "was paused already") : (changed ? "goes on" : "was not paused")
        try Screen.show("\(noun) \(Pretty.escaped(name)) \(state)\n")
    }

    /// What a service lists for a name, or for all names if it is nil.
    func list(_ service: String, _ name: String?) async throws -> [ServiceRow] {
        ServiceRow.all(in: try await ask(service, "list", name ?? "").result)
    }
}

extension ClusterCalls {
    /// Services and batches do not answer while the state cannot be stored, as on a full disk. The status
    /// says why.
    func waitForTroubleOfStore() async throws -> String {
        while true {
            try await Task.sleep(for: .nanoseconds(Limits.storeTroublePatience.nanoseconds))
            // The request that waits reports a connection that fails.
            let status = try? await calls.status(.init(), metadata: metadata, options: options)
            guard let trouble = status?.stateTrouble, !trouble.isEmpty else { continue }
            return ControlError.unrecorded(because: trouble).description
        }
    }

    fileprivate func call(_ request: Isthmus_Broker_V1_CallRequest) async throws
        -> Isthmus_Broker_V1_CallResponse
    {
        try await withThrowingTaskGroup(of: Isthmus_Broker_V1_CallResponse.self) { tasks in
            tasks.addTask {
                try await services.call(request, metadata: metadata, options: ControlClient.serviceOptions)
            }
            tasks.addTask { throw CommandFailure(try await waitForTroubleOfStore()) }
            defer { tasks.cancelAll() }
            guard let response = try await tasks.next() else { throw CancellationError() }
            return response
        }
    }
}
