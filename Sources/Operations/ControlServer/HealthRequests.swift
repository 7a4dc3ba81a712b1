internal import ControlAPI
internal import GRPCCore
internal import SchedulerServer
internal import SwiftProtobuf
internal import TaskModel

/// Implements gRPC's health checking protocol.
actor HealthRequests<Cluster: ControlledCluster>: Grpc_Health_V1_Health.SimpleServiceProtocol {
    private typealias Status = Grpc_Health_V1_HealthCheckResponse.ServingStatus

    private let cluster: Cluster
    /// The services that need a leader.
    private let names = [
        Isthmus_Control_V1_Control.descriptor, Isthmus_Broker_V1_Broker.descriptor,
        Isthmus_Broker_V1_Services.descriptor,
    ].map(\.fullyQualifiedService)
    /// The latest question to the scheduler, which all probes share. It has no time until it is answered.
    private var question: Task<Bool, Never>?
    private var answeredAt: ContinuousClock.Instant?

    init(cluster: Cluster) { self.cluster = cluster }

    func check(
        request: Grpc_Health_V1_HealthCheckRequest, context: ServerContext
    ) async throws -> Grpc_Health_V1_HealthCheckResponse {
        let status = await status(of: request.service)
        guard status != .serviceUnknown else {
            throw RPCError(
                code: .notFound,
                message: "no such service; ask for the empty name or for \(names.joined(separator: ", "))")
        }
        return .with { $0.status = status }
    }

    func watch(
        request: Grpc_Health_V1_HealthCheckRequest, response: RPCWriter<Grpc_Health_V1_HealthCheckResponse>,
        context: ServerContext
    ) async throws {
        try await context.whileWanted {
            var reported = Status.unknown
            while true {
                let status = await self.status(of: request.service)
                if status != reported { try await response.write(.with { $0.status = status }) }
                reported = status
                try await Task.sleep(for: .nanoseconds(Limits.healthInterval.nanoseconds))
            }
        }
    }

    private func status(of service: String) async -> Status {
        if service.isEmpty { return .serving }
        guard names.contains(service) else { return .serviceUnknown }
        return await acceptsWork() ? .serving : .notServing
    }

    private func acceptsWork() async -> Bool {
        let age = answeredAt?.duration(to: .now) ?? .zero
        if let question, age < .nanoseconds(Limits.healthInterval.nanoseconds) { return await question.value }
        let next = Task {
            defer { answeredAt = .now }
            guard let status = try? await retryingWhileBusy({ try await cluster.status() }) else {
                return false
            }
            return status.epoch != Epoch(0) && !status.stopping && status.stateTrouble == nil
        }
        (question, answeredAt) = (next, nil)
        return await next.value
    }
}
