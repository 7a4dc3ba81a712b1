import Hummingbird
import IsthmusEmbedded

@main
enum SearchService {
    static func main() async throws {
        // Like the documents, its jobs end with the server. A folder would keep them.
        let python = IsthmusService(.embedded(Embedding.self, state: ":memory:"))
        let index = Index(python)
        let router = Router().add(middleware: PythonErrors())
        router.post("documents") { request, _ in
            // The model reads only the first 256 tokens.
            try await index.add(String(buffer: request.body.collect(upTo: 1000)))
            return HTTPResponse.Status.created
        }
        router.get("search") { request, _ in
            try await index.best(for: request.uri.queryParameters.require("q"))
        }
        router.post("backups") { _, _ in
            let backup = await Embedding.backUp(vectors: index.vectors, path: "backup.json")
            return try await python.enqueue(backup, retries: .init(5, backoff: .seconds(1))).id
        }
        router.get("backups/:id") { _, context in
            "\(try await python.job(context.parameters.require("id"), as: Int.self).result()) documents"
        }
        var app = try await Application(router: router, services: [python.started()])
        app.configuration.address = .hostname(port: Environment().get("PORT", as: Int.self) ?? 8080)
        try await app.runService()
    }
}

/// Answers 503 for a full pool, 504 for a timeout and 500 for an exception, whose traceback is logged.
struct PythonErrors<Context: RequestContext>: RouterMiddleware {
    func handle(
        _ request: Request, context: Context, next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        do { return try await next(request, context) } catch let error as any IsthmusFailure {
            context.logger.error("\(error)")
            throw HTTPError(.init(code: error.httpStatus))
        }
    }
}
