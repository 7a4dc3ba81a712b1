// A connection carries one pipeline of commands at a time. It is opened when it is needed, and dropped after
// any failure, so that a late reply is never taken for the answer to another command.
//
//     closed ──send──▶ connecting ──▶ greeting (AUTH, SELECT, CONFIG) ──▶ open ──failure, timeout──▶ closed
//
// A slow link is no failure. Each byte of a reply renews the timeout. A request gets time for its size, since
// buffers on the way hide its progress; meanwhile the kernel ends a connection whose other end is silent.
//
// Everything here runs on one event loop.

internal import Glibc
internal import NIOCore
internal import NIOPosix
internal import NIOSSL
internal import TaskModel

extension TimeAmount {
    init(_ interval: Interval) { self = .nanoseconds(interval.nanoseconds) }
}

/// A client of Redis.
final class Connection {
    typealias Completion = (Result<[Reply], Fault>) -> Void

    private struct Request {
        let commands: [Command]
        let timeout: TimeAmount
        let completion: Completion
    }

    private let settings: RedisSettings
    private let tls: NIOSSLContext?
    private let loop: any EventLoop
    private var channel: (any Channel)?
    /// Counts the dropped channels, whose events are ignored.
    private var generation = 0
    private var isGreeting = false
    private var request: Request?
    private var timer: Scheduled<Void>?
    private var deadline = NIODeadline.distantFuture
    private var parser = RESPParser()
    private var replies: [Reply] = []
    private var expected = 0

    init(_ settings: RedisSettings, tls: NIOSSLContext?, on loop: any EventLoop) {
        self.settings = settings
        self.tls = tls
        self.loop = loop
    }

    /// Nil without TLS.
    static func tlsContext(for settings: RedisSettings) throws -> NIOSSLContext? {
        guard settings.usesTLS else { return nil }
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        if let file = settings.caFile {
            configuration.trustRoots = .certificates(try NIOSSLCertificate.fromPEMFile(file))
        }
        return try NIOSSLContext(configuration: configuration)
    }

    var isBusy: Bool { request != nil }

    /// Sends the commands together. `completion` gets a reply for each. An unanswered request is abandoned.
    func send(_ commands: [Command], timeout: Interval, completion: @escaping Completion) {
        abandon()
        request = Request(commands: commands, timeout: TimeAmount(timeout), completion: completion)
        deadline = .now() + TimeAmount(timeout)
        watchDeadline()
        if channel == nil { connect(timeout: timeout) } else { write(commands) }
    }

    private func watchDeadline() {
        timer = loop.assumeIsolated().scheduleTask(deadline: deadline) {
            guard self.deadline <= .now() else { return self.watchDeadline() }
            self.fail(Fault(.passing, "does not answer in time; check that it runs and can be reached"))
        }
    }

    /// Forgets the unanswered request, if there is one. Redis may still execute it.
    func abandon() {
        if isBusy { close() }
    }

    /// No completion is called after this.
    func close() {
        generation += 1
        request = nil
        timer.take()?.cancel()
        channel.take()?.close(promise: nil)
        (parser, replies, expected) = (RESPParser(), [], 0)
    }

    func fail(_ fault: Fault) {
        let completion = request?.completion
        close()
        completion?(.failure(fault))
    }

    private func connect(timeout: Interval) {
        let generation = generation
        ClientBootstrap(group: loop)
            .connectTimeout(TimeAmount(timeout))
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.socketOption(.so_keepalive), value: 1)
            .channelOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)), value: Limits.redisProbeSeconds)
            .channelOption(.tcpOption(.init(rawValue: TCP_KEEPINTVL)), value: Limits.redisProbeSeconds)
            .channelOption(
                .tcpOption(.init(rawValue: TCP_USER_TIMEOUT)), value: Limits.redisUnacknowledgedMilliseconds
            )
            .connect(host: settings.host, port: settings.port)
            .assumeIsolated()
            .whenComplete { result in
                guard generation == self.generation else {
                    if case .success(let channel) = result { channel.close(promise: nil) }
                    return
                }
                do { try self.greet(result.get()) } catch { self.fail(Self.fault(error)) }
            }
    }

    private func greet(_ channel: any Channel) throws {
        self.channel = channel
        if let tls {
            // TLS does not send an address as the server's name. The certificate must still list it.
            let isAddress = (try? SocketAddress(ipAddress: settings.host, port: 0)) != nil
            try channel.pipeline.syncOperations.addHandler(
                NIOSSLClientHandler(context: tls, serverHostname: isAddress ? nil : settings.host))
        }
        try channel.pipeline.syncOperations.addHandler(Receiver(self))
        var greeting: [Command] = []
        if let password = settings.password {
            greeting.append(settings.user.map { command("AUTH", $0, password) } ?? command("AUTH", password))
        }
        greeting.append(settings.database == 0 ? command("PING") : command("SELECT", "\(settings.database)"))
        // The request waits for these replies: after a failed SELECT it would go to the wrong database.
        isGreeting = true
        write(greeting + (settings.allowsLoss ? [] : Persistence.questions))
    }

    private func greeted(_ replies: [Reply]) {
        var replies = replies[...]
        if settings.password != nil, case .error(let text) = replies.popFirst() {
            // The reply is not quoted, because it can contain the password.
            let advice = "refuses the password; check the user and ISTHMUS_REDIS_PASSWORD"
            return fail(
                ErrorReply(text).isPassing ? Fault(reply: text) : Fault(.settings, advice, code: "WRONGPASS"))
        }
        if case .error(let text) = replies.popFirst() {
            let isMissing = text.hasPrefix("ERR DB index") || text.hasPrefix("ERR SELECT")
            return fail(
                isMissing ? Fault(.settings, "has no database \(settings.database)") : Fault(reply: text))
        }
        if let fault = Persistence.fault(Array(replies)) { return fail(fault) }
        isGreeting = false
        if let request { write(request.commands) }
    }

    private func write(_ commands: [Command]) {
        var buffer = ByteBuffer()
        buffer.reserveCapacity(commands.joined().reduce(0) { $0 + $1.count + 32 })
        for command in commands {
            buffer.writeString("*\(command.count)\r\n")
            for word in command {
                buffer.writeString("$\(word.count)\r\n")
                buffer.writeBytes(word)
                buffer.writeString("\r\n")
            }
        }
        expected = commands.count
        deadline = deadline + .seconds(Int64(buffer.readableBytes / Limits.redisBytesPerSecondMin))
        channel?.writeAndFlush(buffer, promise: nil)
    }

    private func received(_ bytes: [UInt8]) {
        if let request { deadline = max(deadline, .now() + request.timeout) }
        parser.feed(bytes)
        do {
            while replies.count <= expected, let reply = try parser.next() { replies.append(reply) }
        } catch {
            return fail(Fault(.settings, "sends \(error); check that this is the port of a Redis server"))
        }
        guard replies.count <= expected else { return fail(Fault(.passing, "sends a reply to no command")) }
        guard replies.count == expected, expected > 0 else { return }
        let complete = replies
        (replies, expected) = ([], 0)
        guard !isGreeting else { return greeted(complete) }
        let answered = request.take()
        timer.take()?.cancel()
        answered?.completion(.success(complete))
    }

    private static func fault(_ error: any Error) -> Fault {
        let text = "\(error)"
        let isCertificate = text.split { !$0.isLetter }.contains("CERTIFICATE")
        if error is NIOSSLExtraError || isCertificate {
            return Fault(
                .settings,
                "fails the check of certificates; it needs one for this host name that ca=FILE trusts, "
                    + "and tls-auth-clients no (\(text))")
        }
        let cause = (error as? NIOConnectionError)?.connectionErrors.first.map { "\($0.error)" } ?? text
        return Fault(.passing, "cannot be reached; check that it runs, and whether it needs TLS (\(cause))")
    }

    /// Passes the events of one channel to the connection.
    private final class Receiver: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let owner: Connection
        private let generation: Int
        private var current: Connection? { owner.generation == generation ? owner : nil }

        init(_ owner: Connection) {
            self.owner = owner
            generation = owner.generation
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            current?.received(Array(buffer: Self.unwrapInboundIn(data)))
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            current?.fail(Connection.fault(error))
        }

        func channelInactive(context: ChannelHandlerContext) {
            current?.fail(Fault(.passing, "has closed the connection"))
        }
    }
}
