internal import FoundationEssentials
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import NIOSSL
internal import Posix
internal import SettingsFile
internal import TaskModel

/// Posts JSON to an address, with a connection for each message. It follows no redirect. A whole HTTP client
/// would add minutes to the build for this one request.
struct Webhook: Sendable {
    private let host: String
    private let port: Int
    private let tls: NIOSSLContext?
    private var head: HTTPRequestHead

    init(_ table: SettingsTable) throws(SettingsError) {
        guard
            let url = URLComponents(
                string: try table.requiredText("webhook"), encodingInvalidCharacters: false),
            url.scheme == "http" || url.scheme == "https", let name = url.encodedHost, !name.isEmpty,
            (1...65_535).contains(url.port ?? 1)
        else { throw table.error(at: "webhook", "`webhook` must be like \"https://HOST/PATH\"") }
        guard url.user == nil else {
            throw table.error(at: "webhook", "give credentials as headers = { Authorization = \"…\" }")
        }
        host = name.filter { !"[]".contains($0) }
        port = url.port ?? (url.scheme == "https" ? 443 : 80)
        tls = url.scheme == "https" ? try Self.context(table) : nil
        let path = url.percentEncodedPath.isEmpty ? "/" : url.percentEncodedPath
        head = HTTPRequestHead(
            version: .http1_1, method: .POST, uri: path + (url.percentEncodedQuery.map { "?" + $0 } ?? ""),
            headers: [
                "Host": name + (url.port.map { ":\($0)" } ?? ""), "Content-Type": "application/json",
                "Connection": "close", "User-Agent": "isthmus/\(ProductVersion.text)",
            ])
        for (name, value) in try table.textTable("headers") {
            guard !name.isEmpty, name.allSatisfy({ $0.isLetter || $0.isNumber || "-_".contains($0) }),
                (name + value).utf8.allSatisfy({ (0x20..<0x7F).contains($0) })
            else { throw table.error(at: "headers", "a header is a word with one line of ASCII") }
            head.headers.replaceOrAdd(name: name, value: value)
        }
    }

    private static func context(_ table: SettingsTable) throws(SettingsError) -> NIOSSLContext {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        if let authority = try table.text("authority") { configuration.trustRoots = .file(authority) }
        do {
            return try NIOSSLContext(configuration: configuration)
        } catch {
            throw table.error(
                at: "authority", "give `authority` a PEM file of certificates to trust (\(error))")
        }
    }

    /// Errors name only the host, because the path of a webhook is often its secret.
    func post(_ json: [UInt8], timeout: Interval) async throws {
        let status: UInt?
        do {
            status = try await exchange(json, timeout: .nanoseconds(timeout.nanoseconds))
        } catch {
            throw DeliveryFailure(description: "the webhook at \(host) cannot be reached: \(error)")
        }
        guard let status, (200..<300).contains(status) else {
            let answer = status.map { "answered with status \($0)" } ?? "did not answer"
            throw DeliveryFailure(description: "the webhook at \(host) \(answer)")
        }
    }

    private func exchange(_ json: [UInt8], timeout: TimeAmount) async throws -> UInt? {
        let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connectTimeout(timeout)
        let connection = try await bootstrap.connect(host: host, port: port) { channel in
            channel.eventLoop.makeCompletedFuture {
                let pipeline = channel.pipeline.syncOperations
                if let tls {
                    let name = addressFamily(of: host) == nil ? host : nil
                    try pipeline.addHandler(try NIOSSLClientHandler(context: tls, serverHostname: name))
                }
                try pipeline.addHTTPClientHandlers()
                return try NIOAsyncChannel<HTTPClientResponsePart, HTTPClientRequestPart>(
                    wrappingChannelSynchronously: channel)
            }
        }
        let channel = connection.channel
        let deadline = channel.eventLoop.scheduleTask(in: timeout) { channel.close(promise: nil) }
        defer { deadline.cancel() }
        var head = head
        head.headers.replaceOrAdd(name: "Content-Length", value: "\(json.count)")
        return try await connection.executeThenClose { responses, requests in
            try await requests.write(contentsOf: [
                .head(head), .body(.byteBuffer(ByteBuffer(bytes: json))), .end(nil),
            ])
            for try await case .head(let response) in responses { return response.status.code }
            return nil
        }
    }
}
