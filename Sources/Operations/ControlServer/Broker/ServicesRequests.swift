internal import ControlAPI
internal import FoundationEssentials
internal import GRPCCore
internal import SwiftProtobuf
internal import TaskModel
internal import Wire

/// Implements the service `Services`. It knows no verb, so a new service needs nothing here.
struct ServicesRequests<Cluster: ControlledCluster>: Isthmus_Broker_V1_Services.SimpleServiceProtocol {
    let cluster: Cluster

    func call(
        request: Isthmus_Broker_V1_CallRequest, context: ServerContext
    ) async throws -> Isthmus_Broker_V1_CallResponse {
        let (form, arguments, values) = try read(request)
        let reply = try await Conversation.hold(with: cluster, for: context) { conversation in
            conversation.call(request.service, request.verb, request.name, arguments, values: values)
            return try await conversation.nextReply().checked()
        }
        guard !reply.hasMore else {
            throw RPCError.wrong("verb", request.verb, expected: "one with a single reply; call Stream")
        }
        return try response(to: reply, in: form)
    }

    func stream(
        request: Isthmus_Broker_V1_CallRequest, response writer: RPCWriter<Isthmus_Broker_V1_CallResponse>,
        context: ServerContext
    ) async throws {
        let (form, arguments, values) = try read(request)
        try await Conversation.hold(with: cluster, for: context) { conversation in
            try await conversation.stream(
                request.service, request.verb, request.name, arguments, values: values
            ) { try await writer.write(try response(to: $0, in: form)) }
        }
    }

    func read(
        _ request: Isthmus_Broker_V1_CallRequest
    ) throws(RPCError) -> (ValueForm, arguments: NeutralValue, values: [EncodedValue]) {
        var arguments = NeutralValue.null
        do throws(NeutralError) {
            if !request.arguments.isEmpty { arguments = try NeutralValue(json: request.arguments) }
        } catch {
            throw .wrong("arguments", request.arguments, expected: "a JSON object (\(error))")
        }
        return (try ValueForm(request.form), arguments, try BrokerValue.payloads(of: request.values))
    }

    func response(to reply: ServiceReply, in form: ValueForm) throws -> Isthmus_Broker_V1_CallResponse {
        try .with {
            $0.result = form.value(of: EncodedValue(.neutral, try reply.value.encoded()))
            $0.values = reply.values.map(form.value)
        }
    }
}
