import Foundation
import HTTPTypes
import Hummingbird
import HummingbirdCore
import Isthmus
import Logging
import NIOCore
import ServiceLifecycle
import UnixSignals

/// The HTTP service of `python -m benchmarks.serving`, which starts it with a `Plan` as JSON.
///
/// It listens once the pool is ready, and ends at SIGTERM.
@main
enum ServingBenchmark {
    struct Plan: Decodable {
        let python: String
        let model: String
        let port: Int
        let replicas: Int
        let batchSize: Int
        let maximumWaiting: Int
    }

    /// The largest body of the benchmark has 4 KiB.
    static let bodyBytesMax = 1 << 16
    /// The load generator opens all its connections at once.
    static let backlog = 1024

    static func main() async throws {
        let plan = try JSONDecoder().decode(Plan.self, from: Data(CommandLine.arguments[1].utf8))
        let client = try await Client.makeEmbedded(slots: plan.replicas, python: plan.python)
        let pool = try await client.actorPool(
            .python(plan.model), size: plan.replicas,
            serving: ServingOptions(batching: ["many": plan.batchSize], maximumWaiting: plan.maximumWaiting))
        try await pool.ready()

        let router = Router()
        router.post("inference") { request, _ in try await respond(to: request, with: pool) }
        // The usual handler formats the id of each request, also if it logs nothing. Errors reach the caller.
        let logger = Logger(label: "serving") { _ in SwiftLogNoOpLogHandler() }
        let configuration = ApplicationConfiguration(
            address: .hostname("127.0.0.1", port: plan.port), backlog: backlog)
        try await Application(router: router, configuration: configuration, logger: logger).runService()
        try await pool.kill()
        await client.close()
    }

    static func respond(to request: Request, with pool: ActorPool<Any>) async throws -> Response {
        let body = try await request.body.collect(upTo: bodyBytesMax)
        do {
            let answer = try await pool.call("many", [UInt8](buffer: body), as: [UInt8].self).value
            return Response(
                status: .ok, headers: [.contentType: "application/octet-stream"],
                body: ResponseBody(byteBuffer: ByteBuffer(bytes: answer)))
        } catch let error as IsthmusError where error.code == .poolFull {
            return Response(status: .serviceUnavailable)
        } catch {
            // The load generator stops, and shows this text.
            throw HTTPError(.internalServerError, message: "\(error)")
        }
    }
}
