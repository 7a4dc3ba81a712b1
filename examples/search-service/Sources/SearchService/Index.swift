import Hummingbird
import IsthmusEmbedded

struct Match: ResponseEncodable {
    let text: String
    let score: Double
}

/// The documents and their vectors, in the memory of the server.
actor Index {
    private let models: ActorPool<Embedding.Embedder>
    private(set) var vectors: [String: [Double]] = [:]

    /// Two processes have the model. One that dies starts again, and no request fails.
    init(_ python: IsthmusService) {
        models = python.pool(
            Embedding.Embedder.make(model: "sentence-transformers/all-MiniLM-L6-v2"), size: 2,
            options: .init(restarts: .max, repeatsCalls: true), serving: .init(maximumWaiting: 200))
    }

    func add(_ text: String) async throws { vectors[text] = try await models.embed(text: text) }

    /// All vectors have the length 1, so their dot product is the cosine of their angle.
    func best(for text: String) async throws -> [Match] {
        let query = try await models.embed(text: text)
        let matches = vectors.map { Match(text: $0, score: zip($1, query).reduce(0) { $0 + $1.0 * $1.1 }) }
        return Array(matches.sorted { $0.score > $1.score }.prefix(3))
    }
}
