// What each request is answered with. Nothing here logs, because a URL may contain a token.

internal import HTTPTypes
internal import HummingbirdCore
internal import Inspection
internal import NIOCore
internal import TaskModel

struct Routes: Sendable {
    private enum Route {
        case reply(Reply)
        case events(Subscription)
    }

    /// The answer at /api.
    private struct Index: Encodable {
        let views, actions, panels: [String]
        let isReadOnly: Bool
    }

    let settings: DashboardSettings
    let views: [View]
    let probes: Probes
    let answers = SharedAnswers()

    func validToken(of request: HTTPRequest) -> String? {
        // `route` reports a query that is not valid.
        let inURL = try? Target(request.path ?? "").arguments["token"]
        // A proxy may pass on credentials of its own.
        let given = [request.bearerToken(in: .authorization), request.bearerToken(in: .ofPage), inURL]
        return given.compactMap(\.self).first { settings.role($0) != nil }
    }

    func respond(
        to request: HTTPRequest, token: String, isLast: Bool, _ writer: consuming ResponseWriter
    ) async throws {
        let route: Route
        do throws(Reply) { route = try await self.route(request, token) } catch { route = .reply(error) }
        switch route {
        case .reply(let reply):
            let body = request.method == .head ? ResponseBody() : ResponseBody(byteBuffer: reply.body)
            var head = reply.head
            if isLast { head.headerFields[.connection] = "close" }
            try await writer.write(response: head, body: body)
        case .events(let subscription):
            defer { answers.pageLeft() }
            let end = request.isOfPage ? ContinuousClock.now + Limits.dashboardPageStreamTime : nil
            try await subscription.send(answers, to: writer) {
                settings.role(token) != nil && end.map { .now < $0 } != false
            }
        }
    }

    private func route(_ request: HTTPRequest, _ token: String) async throws(Reply) -> Route {
        var target = try Target(request.path ?? "")
        try checkSource(of: request, path: target.path)
        target.arguments["token"] = nil
        if target.path.hasPrefix("/api/") {
            return .reply(try await call(target, request, try role(token, request)))
        }
        try request.require(target.path == "/events" ? [.get] : [.get, .head])
        switch target.path {
        case "/healthz", "/readyz":
            let problem = await (target.path == "/healthz" ? probes.health : probes.readiness)()
            return .reply(Reply(problem == nil ? .ok : .serviceUnavailable, text: (problem ?? "ok") + "\n"))
        case "/metrics":
            try role(token, request)
            let (text, type) = probes.scrape()
            return .reply(Reply(text: text, type: type))
        case "/api":
            let index = Index(
                views: views.filter { !$0.isAction }.map(\.name),
                actions: views.filter(\.isAction).map(\.name),
                panels: PageFiles.panels, isReadOnly: try role(token, request) == .reader)
            return .reply(await Reply(of: View("api") { _ in index }, target.arguments))
        case "/events":
            try role(token, request)
            let subscription = try Subscription(target.arguments, views: views)
            try answers.admitPage()
            return .events(subscription)
        default:
            if let file = PageFiles.byPath[target.path] { return .reply(file) }
            throw Reply(
                .notFound,
                error: "nothing is here; try /, /api, /metrics, /healthz or /readyz. "
                    + "A proxy has to remove its prefix from the path")
        }
    }

    private func checkSource(of request: HTTPRequest, path: String) throws(Reply) {
        let (host, fields) = (request.authority ?? "", request.headerFields)
        // Probes and scrapes come by whatever address a pod has been given.
        guard settings.isOwn(host: host) || ["/healthz", "/readyz", "/metrics"].contains(path) else {
            throw Reply(
                .forbidden,
                error: "this host is not the dashboard's; name it with --dashboard-host, "
                    + "or in ISTHMUS_DASHBOARD_HOST for an embedded cluster")
        }
        if let origin = fields[.origin],
            !settings.isOwn(origin: origin, host: host, isSame: request.isSameOrigin)
        {
            throw Reply(
                .forbidden, error: "pages of other sites are refused; name a proxy with --dashboard-host")
        }
        guard fields[.transferEncoding] == nil, fields[.contentLength] ?? "0" == "0" else {
            throw Reply(
                .contentTooLarge, error: "send no body; arguments go into the URL", [.connection: "close"])
        }
    }

    @discardableResult
    private func role(_ token: String, _ request: HTTPRequest) throws(Reply) -> DashboardSettings.Role {
        if let role = settings.role(token) { return role }
        // After a 401, a browser forgets the password that it has given to a proxy.
        throw Reply(
            request.isOfPage ? .forbidden : .unauthorized,
            error: "give a valid token, as `Authorization: Bearer TOKEN` or `?token=TOKEN`",
            [.wwwAuthenticate: "Bearer"])
    }

    private func call(
        _ target: Target, _ request: HTTPRequest, _ role: DashboardSettings.Role
    ) async throws(Reply) -> Reply {
        let view = try views.served(as: String(target.path.dropFirst("/api/".count)))
        try request.require(view.isAction ? [.post] : [.get, .head])
        if view.isAction, role == .reader {
            throw Reply(.forbidden, error: "this token is read-only; \(view.name) needs an operator's token")
        }
        return await Reply(of: view, target.arguments)
    }
}

extension [View] {
    func served(as name: String) throws(Reply) -> View {
        do throws(ViewFailure) { return try named(name) } catch { throw Reply(error) }
    }
}

extension HTTPField.Name {
    /// The page leaves `Authorization` to proxies.
    fileprivate static let ofPage = Self("X-Isthmus-Authorization")
    fileprivate static let fetchSite = Self("Sec-Fetch-Site")
}

extension HTTPRequest {
    fileprivate var isOfPage: Bool { field(.ofPage) != nil }

    /// Whether the browser vouches that a page asks its own origin. It says so only over TLS and loopback.
    /// But it lets no other page add a header without a preflight request, which is never granted.
    fileprivate var isSameOrigin: Bool { field(.fetchSite).map { $0 == "same-origin" } ?? isOfPage }

    private func field(_ name: HTTPField.Name?) -> String? { name.flatMap { headerFields[$0] } }

    fileprivate func bearerToken(in name: HTTPField.Name?) -> String? {
        let words = field(name)?.split(separator: " ") ?? []
        return words.count == 2 && words[0].lowercased() == "bearer" ? String(words[1]) : nil
    }

    fileprivate func require(_ methods: [Method]) throws(Reply) {
        if methods.contains(method) { return }
        let allowed = methods.map(\.rawValue).joined(separator: ", ")
        throw Reply(.methodNotAllowed, error: "use \(methods[0].rawValue) here", [.allow: allowed])
    }
}
