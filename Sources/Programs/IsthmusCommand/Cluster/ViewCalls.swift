internal import ControlAPI
internal import ControlServer
internal import GRPCCore
internal import Inspection
internal import LocalCluster
internal import PlainControl
internal import SwiftProtobuf

extension ClusterCalls {
    /// Asks for one of the views in docs/reference/metrics.md.
    func view<Report: Decodable>(
        _ name: String, _ arguments: [String: String] = [:], as type: Report.Type
    ) async throws -> Report {
        if onlyViews?.contains(name) == false { throw CommandFailure(PlainControlClient.refusal) }
        let response = try await calls.inspect(
            .with { ($0.view, $0.arguments) = (name, arguments) }, metadata: metadata,
            options: ControlClient.serviceOptions)
        return try View.decode(response.json, as: type)
    }
}
