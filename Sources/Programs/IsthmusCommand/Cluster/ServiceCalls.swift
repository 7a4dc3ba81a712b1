internal import ControlAPI
internal import ControlServer
internal import FoundationEssentials
internal import GRPCCore
internal import Inspection
internal import SwiftProtobuf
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
        let response = try await withCluster {
            try await $0.services.call(request, metadata: $0.metadata, options: ControlClient.serviceOptions)
        }
        return (try NeutralValue(decoding: Array(response.result.msgpack)), response.values)
    }

    /// What a service lists for a name, or for all names if it is nil.
    func list(_ service: String, _ name: String?) async throws -> [ServiceRow] {
        ServiceRow.all(in: try await ask(service, "list", name ?? "").result)
    }
}
