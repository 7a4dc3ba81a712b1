import Hummingbird
import IsthmusEmbedded

@main
enum SearchService {
    /// The model reads only the first 256 tokens.
    static let textBytesMax = 1000

    static func main() async throws {
        let index = Index()
        let router = Router()
        router.post("documents") { request, _ in
            let text = String(buffer: try await request.body.collect(upTo: textBytesMax))
            try await serving(text, index.add)
            return HTTPResponse.Status.created
        }
        router.get("search") { request, _ in
            try await serving(String(request.uri.queryParameters["q"] ?? ""), index.best)
        }

        let port = Environment().get("PORT", as: Int.self) ?? 8080
        var app = Application(
            router: router, configuration: .init(address: .hostname("127.0.0.1", port: port)),
            services: [index.python, index.models])
        app.beforeServerStarts { _ = try await index.models.value }
        try await app.runService()
    }

    static func serving<T>(_ text: String, _ work: (String) async throws -> T) async throws -> T {
        guard (1...textBytesMax).contains(text.utf8.count) else {
            throw HTTPError(.badRequest, message: "give a text of 1 to \(textBytesMax) bytes")
        }
        do { return try await work(text) } catch let error as IsthmusError where error.code == .poolFull {
            throw HTTPError(.serviceUnavailable)
        }
    }
}
