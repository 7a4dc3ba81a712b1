// A stand-in for the three types of Hummingbird that the examples use, because the build has only
// HummingbirdCore. `make test-long` builds examples/search-service with the real module.
// swift-format-ignore-file: AllPublicDeclarationsHaveDocumentation

@_exported import HTTPTypes
@_exported import HummingbirdCore
import ServiceLifecycle

public final class Router {
    public typealias Handler<Output> = @Sendable (Request, any Sendable) async throws -> Output

    public init() {}
    public func get<Output>(_ path: String, use: @escaping Handler<Output>) {}
    public func post<Output>(_ path: String, use: @escaping Handler<Output>) {}
}

public struct HTTPError: Error {
    public init(_ status: HTTPResponse.Status, message: String = "") {}
}

public struct Application: Sendable {
    public struct Configuration {
        public init(address: BindAddress = .hostname()) {}
    }

    public init(router: Router, configuration: Configuration = .init(), services: [any Service]) {}
    public mutating func beforeServerStarts(perform: @escaping @Sendable () async throws -> Void) {}
    public func runService() async throws {}
}
