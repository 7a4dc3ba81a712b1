import Foundation
import Hummingbird
import IsthmusEmbedded

struct Match: ResponseEncodable {
    let text: String
    let score: Double
}

/// The documents and their vectors, in the memory of the server.
actor Index {
    nonisolated let python: IsthmusService
    nonisolated let models: SessionValue<ActorPool>
    private var vectors: [String: [Double]] = [:]

    init() {
        let folder = Bundle.module.bundlePath + "/python"
        python = IsthmusService(.embedded(project: folder, pythonModules: [folder + "/embedding.py"]))
        // Two processes with the model. One that dies starts again, and no request fails.
        models = python.perSession { client in
            let pool = try await client.actorPool(
                .python("embedding:Embedder"), "sentence-transformers/all-MiniLM-L6-v2", size: 2,
                options: ActorOptions(restarts: .max, repeatsCalls: true),
                serving: ServingOptions(batching: ["embed": 32], maximumWaiting: 200))
            try await pool.ready()
            return pool
        }
    }

    func add(_ text: String) async throws { vectors[text] = try await vector(of: text) }

    /// All vectors have the length 1, so their dot product is the cosine of their angle.
    func best(for text: String) async throws -> [Match] {
        let query = try await vector(of: text)
        let matches = vectors.map { Match(text: $0, score: zip($1, query).reduce(0) { $0 + $1.0 * $1.1 }) }
        return Array(matches.sorted { $0.score > $1.score }.prefix(3))
    }

    /// The pool joins the lists of all requests that wait, so the model computes them together.
    private func vector(of text: String) async throws -> [Double] {
        try await Embedding.Embedder(models.value.anyActor).embed(texts: [text])[0]
    }
}
