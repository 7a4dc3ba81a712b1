// Lets the commands use their gRPC calls with a cluster that has only `PlainControlService`. The control API
// is then served inside the command's process, so requests are checked and answered by the same code.

package import ControlAPI
internal import GRPCCore
internal import GRPCInProcessTransport
package import Inspection
package import PlainControl
package import SchedulerServer
package import TaskModel
internal import Wire

extension PlainControlClient: ControlledCluster {
    /// Why a command that needs the monitor, the autoscaler or other nodes cannot work.
    package static let refusal =
        "the cluster of IsthmusEmbedded does not have this command; it has status, nodes, tasks, explain, "
        + "output, cancel, actors, stack, and those of its services. For the others, install Isthmus and set "
        + "ISTHMUS_BINARY for the program, or connect the program to a separate cluster"

    /// Its only worker would leave for good.
    package func drain(worker: SessionID) async throws(ControlError) { throw .failed(Self.refusal) }
    package func events() async throws(ControlError) -> AsyncStream<ClusterEvent> {
        throw .failed(Self.refusal)
    }
    package func guest() async throws(ControlError) -> ServiceGuest { throw .failed(Self.refusal) }

    /// Like `ControlClient.withAllCalls`.
    package func withAllCalls<Result: Sendable>(
        views: [View],
        _ body:
            @Sendable @escaping (
                any Isthmus_Control_V1_Control.ClientProtocol, any Isthmus_Broker_V1_Services.ClientProtocol
            ) async throws -> Result
    ) async throws -> Result {
        let transport = InProcessTransport()
        let services: [any RegistrableRPCService] = [
            ControlRequests(cluster: self, process: { try await self.process() }, views: views),
            PlainServicesRequests(cluster: self),
        ]
        return try await withGRPCServer(transport: transport.server, services: services) { _ in
            try await withGRPCClient(transport: transport.client) { client in
                try await body(
                    Isthmus_Control_V1_Control.Client(wrapping: client),
                    Isthmus_Broker_V1_Services.Client(wrapping: client))
            }
        }
    }
}

/// The calls of `Services` that commands make: they have one reply, and send no values.
private struct PlainServicesRequests: Isthmus_Broker_V1_Services.SimpleServiceProtocol {
    let cluster: PlainControlClient

    func call(
        request: Isthmus_Broker_V1_CallRequest, context: ServerContext
    ) async throws -> Isthmus_Broker_V1_CallResponse {
        let forms = ServicesRequests(cluster: cluster)
        let (form, arguments, values) = try forms.read(request)
        guard values.isEmpty else { throw ControlError.failed(PlainControlClient.refusal) }
        let reply = try await cluster.call(
            request.service, verb: request.verb, name: request.name, arguments: arguments)
        return try forms.response(to: reply.checked(), in: form)
    }

    func stream(
        request: Isthmus_Broker_V1_CallRequest, response: RPCWriter<Isthmus_Broker_V1_CallResponse>,
        context: ServerContext
    ) async throws {
        throw ControlError.failed(PlainControlClient.refusal)
    }
}
