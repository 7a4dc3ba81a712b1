import GossipCore
import Posix
package import TaskModel

extension Limits {
    /// The UDP port of a member that is named without one.
    package static let gossipPort: UInt16 = 7_077
    /// Room for a list of all machines of a large cluster.
    static let seedFileBytesMax = 1 << 20
    /// Of a longer list, another random part is looked up each time.
    static let resolvedSeedsMax = 64
}

/// Why a process cannot be a member. The description says what to do.
package struct MembershipError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// `HOST`, `HOST:PORT` or `[IPV6]:PORT`, as an operator has typed it.
package struct NamedEndpoint: Hashable, Sendable {
    let host: String
    let port: UInt16

    package init(_ text: String) throws(MembershipError) {
        // A scheduler gossips at the port of its tcp address, so that may be given as it is.
        var host = text.dropFirst(text.hasPrefix("tcp://") || text.hasPrefix("udp://") ? 6 : 0)
        var port: UInt16? = Limits.gossipPort
        if addressFamily(of: String(host)) == nil, host.last != "]", let colon = host.lastIndex(of: ":") {
            (host, port) = (host[..<colon], UInt16(host[colon...].dropFirst()))
        }
        if host.first == "[", host.last == "]" { host = host.dropFirst().dropLast() }
        let isName = host.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) }
        guard let port, (1...253).contains(host.count), isName || addressFamily(of: String(host)) != nil
        else { throw MembershipError("this is not HOST or HOST:PORT") }
        (self.host, self.port) = (String(host), port)
    }

    /// IPv4 first, which sessions try first too. It may block for seconds.
    func resolve() -> [Endpoint] {
        let all = InternetHost.resolve(host).map { Endpoint(host: $0, port: port) }
        return all.filter(\.isIPv4) + all.filter { !$0.isIPv4 }
    }
}

/// The members that `--join` names. Files and names are read again and again, because they may change.
/// A file has one member on each line, and `#` begins a comment.
package struct Seeds: Sendable {
    private var named: [NamedEndpoint] = []
    private var files: [String] = []

    /// Each word is a file, or hosts with commas between them.
    package init(_ words: [String]) throws(MembershipError) {
        for word in words {
            let isPath = word.contains("/") && !word.contains(":")
            if isPath || (try? readFile(word, bytesMax: Limits.seedFileBytesMax)) != nil {
                let path = CurrentUser.expandingHome(in: word)
                _ = try Self.read(path)
                files.append(path)
            } else {
                named += try Self.parse(word[...], at: String(word.prefix(80)).debugDescription)
            }
        }
    }

    package var isEmpty: Bool { named.isEmpty && files.isEmpty }

    /// It may block for seconds.
    func resolve() throws(MembershipError) -> [Endpoint] {
        var all = Set(named)
        for path in files { all.formUnion(try Self.read(path)) }
        return Array(Set(all.shuffled().prefix(Limits.resolvedSeedsMax).flatMap { $0.resolve() }))
    }

    private static func read(_ path: String) throws(MembershipError) -> [NamedEndpoint] {
        let bytes: [UInt8]
        do {
            bytes = try readFile(path, bytesMax: Limits.seedFileBytesMax)
        } catch {
            throw MembershipError("\(error); give a host, or a file of at most 1 MiB with one on each line")
        }
        var found: [NamedEndpoint] = []
        for line in TypedLine.all(in: bytes) where !line.text.hasPrefix("#") {
            found += try parse(line.text.prefix { $0 != "#" }, at: "\(path), line \(line.number)")
        }
        return found
    }

    private static func parse(_ text: Substring, at place: String) throws(MembershipError) -> [NamedEndpoint]
    {
        let words = text.split { $0 == "," || $0.isWhitespace }
        let found = words.compactMap { try? NamedEndpoint(String($0)) }.filter { $0.port != 0 }
        guard !words.isEmpty, found.count == words.count else {
            throw MembershipError("\(place): give HOST or HOST:PORT, with a port from 1 to 65535")
        }
        return found
    }
}

extension Endpoint {
    var text: String { "\(isIPv4 ? InternetHost.text(host) : "[\(InternetHost.text(host))]"):\(port)" }
}

/// Runs what may block on a thread of its own. A cancelled caller does not wait for it.
func offThread<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws -> Value {
    let (results, continuation) = AsyncThrowingStream.makeStream(of: Value.self)
    let thread = try OSThread(name: "isthmus names") { continuation.yield(with: Result(catching: work)) }
    var iterator = results.makeAsyncIterator()
    let result: Result<Value, any Error>
    do {
        result = try await iterator.next().map { .success($0) } ?? .failure(CancellationError())
    } catch {
        result = .failure(error)
    }
    if !Task.isCancelled { thread.join() }
    return try result.get()
}
