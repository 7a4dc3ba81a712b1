import Foundation
import Logging
import Posix
import RedisStore
import StateStore
import TaskModel
import TestSupport
import TestTraits

/// A real Redis server with a folder of its own. Tests command it through a Unix socket.
final class RedisServer: StoreFixture {
    static let durable = ["--appendonly", "yes", "--appendfsync", "always"]

    private(set) var port = 0
    /// What the next store is opened with.
    var location = "redis://127.0.0.1:PORT"
    var password: String?
    var allowsLoss = true
    var lease = Interval.seconds(20)
    var stallMax: Interval?
    let warnings = LogRecorder()

    let folder = NSTemporaryDirectory() + "isthmus-redis-\(String(randomUInt64(), radix: 36))"
    private let options: [String]
    private var process: ChildProcess?
    private var processID: Int32 = 0

    /// In `options`, PORT stands for the server's port.
    init(_ options: [String] = []) throws {
        self.options = options
        try makePrivateDirectory(folder)
        // These ports are below those that the system gives out. If one is taken, the server ends.
        try eventually(blocking: "a free port") {
            port = Int.random(in: 20_000..<32_000)
            return try start()
        }
    }

    deinit {
        kill()
        try? FileManager.default.removeItem(atPath: folder)
    }

    func open() throws -> any CommitStore {
        var settings = try RedisSettings(
            url: location.replacing("PORT", with: "\(port)"), password: password, lease: lease, holder: "test"
        )
        settings.allowsLoss = allowsLoss
        settings.snapshotAfterBytes = 4 << 10
        if let stallMax { settings.stallMax = stallMax }
        return RedisStateStore(settings, logger: warnings.logger)
    }

    /// False if the server has ended before it answered.
    @discardableResult func start() throws -> Bool {
        let arguments =
            [Machine.redisServer ?? "redis-server", "--port", "PORT", "--bind", "127.0.0.1", "--dir", folder]
            + ["--unixsocket", folder + "/s", "--logfile", "log", "--save", "", "--repl-diskless-sync", "no"]
        let child = try ChildProcess(
            (arguments + options).map { $0 == "PORT" ? "\(port)" : $0 }, environment: [],
            descriptors: [0, 1, 2])
        processID = child.id
        process = consume child
        try eventually(blocking: "Redis answers") { !isRunning || (try? ask("PING")) != nil }
        return isRunning
    }

    /// A server that has ended keeps its process id until it is reaped, so only its state tells.
    /// Without a file for its state, it has been reaped.
    private var isRunning: Bool {
        guard let status = try? readSmallFile("/proc/\(processID)/stat") else { return false }
        return !String(decoding: status, as: UTF8.self).contains(") Z ")
    }

    /// SIGKILL.
    func kill() { process = nil }
    func pause() { _ = Glibc.kill(processID, SIGSTOP) }
    func resume() { _ = Glibc.kill(processID, SIGCONT) }

    @discardableResult func ask(_ words: String...) throws -> Reply { try ask(words.map { Array($0.utf8) }) }

    func ask(_ command: Command) throws -> Reply {
        let socket = try FileDescriptor.connected(toUnixSocket: folder + "/s")
        var request = Array("*\(command.count)\r\n".utf8)
        for word in command { request += Array("$\(word.count)\r\n".utf8) + word + [13, 10] }
        guard try socket.write(request) == .bytes(request.count) else { throw NotInTime("a long command") }
        var poller = try Poller()
        try poller.watch(socket.rawValue, token: 0)
        var parser = RESPParser()
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        let deadline = MonotonicClock.now + .seconds(30)
        while MonotonicClock.now < deadline {
            _ = try poller.wait(until: deadline, now: MonotonicClock.now)
            let transferred = try socket.read(into: &buffer)
            if transferred == .endOfFile { break }
            if case .bytes(let count) = transferred { parser.feed(Array(buffer[..<count])) }
            if let reply = try parser.next() { return reply }
        }
        throw NotInTime("a reply of Redis")
    }

    func key(_ name: String) -> String { "isthmus:{default}:\(name)" }

    func meta(_ field: String) throws -> String? { try ask("HGET", key("meta"), field).text }

    /// Everything that is stored, including when the lease ends.
    func contents() throws -> [Reply] {
        try Scripts(cluster: "default").keys.flatMap { [try ask("DUMP", $0), try ask("PEXPIRETIME", $0)] }
    }

    func makeReplica() throws -> RedisServer {
        let replica = try RedisServer(["--replicaof", "127.0.0.1", "\(port)"])
        try eventually(blocking: "the replica is in sync") {
            try replica.ask("INFO", "replication").text?.contains("master_link_status:up") == true
        }
        return replica
    }

    /// Kills this server, and lets its address lead to the other one.
    func failOver(to replica: RedisServer) throws {
        kill()
        try replica.ask("REPLICAOF", "NO", "ONE")
        try eventually(blocking: "the port is free") {
            try replica.ask("CONFIG", "SET", "port", "\(port)") == .status("OK")
        }
        replica.port = port
    }
}
