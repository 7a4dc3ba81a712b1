import Foundation
import FoundationNetworking

/// Posts JSON over connections that stay open.
protocol HTTPClient: Sendable {
    /// Makes `count` calls on each of `lanes` connections at once, and checks the answers.
    func post<Body: Encodable & Sendable, Answer: Decodable & Equatable & Sendable>(
        _ path: String, _ body: Body, expecting: Answer, count: Int, lanes: Int) async throws
}

/// The client that comes with Swift.
struct SessionClient: HTTPClient {
    private let sessions: [(port: UInt16, session: URLSession)]

    /// Each connection has a session, because one session does all its work on one queue.
    init(ports: [UInt16], lanes: Int) {
        let configuration = URLSessionConfiguration.ephemeral
        (configuration.urlCache, configuration.httpCookieStorage) = (nil, nil)
        sessions = (0..<lanes).map { (ports[$0 % ports.count], URLSession(configuration: configuration)) }
    }

    func post<Body: Encodable & Sendable, Answer: Decodable & Equatable & Sendable>(
        _ path: String, _ body: Body, expecting: Answer, count: Int, lanes: Int
    ) async throws {
        try await together(lanes) { lane in
            let (port, session) = sessions[lane]
            let (encoder, decoder) = (JSONEncoder(), JSONDecoder())
            var request = URLRequest(url: URL(string: "http://127.0.0.1:\(port)\(path)")!)
            request.httpMethod = "POST"
            request.setValue("application/json", forHTTPHeaderField: "Content-Type")
            for _ in 0..<count {
                request.httpBody = try encoder.encode(body)
                let (data, _) = try await session.data(for: request)
                try check(try decoder.decode(Answer.self, from: data) == expecting)
            }
        }
    }
}

/// Blocking sockets with a thread each. It does the least that HTTP needs, so it shows the server's speed.
struct SocketClient: HTTPClient {
    private let sockets: [FileHandle]

    init(ports: [UInt16], lanes: Int) throws {
        sockets = try (0..<lanes).map { lane in
            let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
            var (target, isOn) = (sockaddr_in(), Int32(1))
            target.sin_family = sa_family_t(AF_INET)
            target.sin_port = ports[lane % ports.count].bigEndian
            target.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
            var address = unsafe unsafeBitCast(target, to: sockaddr.self)
            try check(unsafe connect(descriptor, &address, socklen_t(MemoryLayout<sockaddr>.size)) == 0)
            try check(unsafe setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, 4) == 0)
            return FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
        }
    }

    func post<Body: Encodable & Sendable, Answer: Decodable & Equatable & Sendable>(
        _ path: String, _ body: Body, expecting: Answer, count: Int, lanes: Int
    ) async throws {
        @Sendable func run(_ socket: FileHandle) throws {
            let (encoder, decoder) = (JSONEncoder(), JSONDecoder())
            var buffer = [UInt8](repeating: 0, count: 1 << 16)
            for _ in 0..<count {
                let json = try encoder.encode(body)
                let head =
                    "POST \(path) HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n"
                    + "Content-Length: \(json.count)\r\n\r\n"
                try socket.write(contentsOf: Data(head.utf8) + json)
                try check(try decoder.decode(Answer.self, from: answer(socket, &buffer)) == expecting)
            }
        }
        try await together(lanes) { lane in
            try await withCheckedThrowingContinuation { continuation in
                Thread.detachNewThread { continuation.resume(with: Result { try run(sockets[lane]) }) }
            }
        }
    }

    private func answer(_ socket: FileHandle, _ buffer: inout [UInt8]) throws -> Data {
        var bytes: [UInt8] = []
        func receive(until count: Int) throws {
            while bytes.count < count {
                let got = unsafe read(socket.fileDescriptor, &buffer, buffer.count)
                try check(got > 0)
                bytes += buffer[..<got]
            }
        }
        let field = Array("content-length: ".utf8)
        var (start, end, length) = (0, 0, 0)
        // The head ends with a line that has only its two closing bytes.
        while end - start != 2 {
            start = end
            repeat {
                end += 1
                try receive(until: end)
            } while bytes[end - 1] != UInt8(ascii: "\n")
            if bytes[start..<end].starts(with: field) {
                length = Int(String(decoding: bytes[(start + field.count)..<(end - 2)], as: UTF8.self)) ?? 0
            }
        }
        try receive(until: end + length)
        return Data(bytes[end...])
    }
}
