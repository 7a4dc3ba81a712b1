import Foundation
import Hummingbird
import IsthmusEmbedded
import Logging

@main
enum SearchService {
    static let model = "sentence-transformers/all-MiniLM-L6-v2"
    /// The model reads only the first 256 tokens.
    static let textBytesMax = 1000

    static func main() async throws {
        let logger = Logger(label: "search")
        let folder = Bundle.module.bundlePath + "/python"
        let python = IsthmusService(
            .embedded(project: folder, pythonModules: [folder + "/embedding.py"]), logger: logger)

        // Two processes with the model. One that dies starts again, and repeats the call that it had.
        let pool = python.perSession { client in
            try await client.actorPool(
                .python("embedding:Embedder", hints: true), model, size: 2,
                options: ActorOptions(restarts: .max, repeatsCalls: true))
        }
        let cache = python.perSession { client in
            try await client.cache("vectors", of: [Double].self, replicas: 1, maxBytes: 8 << 20)
        }
        @Sendable func vector(of text: String) async throws -> [Double] {
            try await cache.value.getOrCompute(text) {
                try await Embedding.Embedder(pool.value.leastBusy).embed(text: text)
            }
        }

        // Documents wait in a queue, so adding one does not wait for the model.
        let index = Index()
        let indexer = python.background { client in
            _ = try await pool.value  // begins to load the model
            for try await message in client.queue("documents", of: String.self) {
                await index.add(message.value, try await vector(of: message.value))
                message.ack()
            }
        }

        let router = Router()
        router.post("documents") { request, _ in
            let text = try checked(String(buffer: await request.body.collect(upTo: textBytesMax)))
            _ = try await python.client.queue("documents", of: String.self).put(text).value
            return HTTPResponse.Status.accepted
        }
        router.get("search") { request, _ in
            let text = try checked(String(request.uri.queryParameters["q"] ?? ""))
            return await index.best(3, for: try await vector(of: text))
        }

        let port = Environment().get("PORT", as: Int.self) ?? 8080
        let app = Application(
            router: router, configuration: .init(address: .hostname("127.0.0.1", port: port)),
            services: [python, indexer], logger: logger)
        try await app.runService()
    }

    static func checked(_ text: String) throws -> String {
        guard (1...textBytesMax).contains(text.utf8.count) else {
            throw HTTPError(.badRequest, message: "give a text of 1 to \(textBytesMax) bytes")
        }
        return text
    }
}
