import Dispatch
import Logging
import Posix
import TaskModel

extension Limits {
    /// The end of an embedded cluster's log that an error quotes: enough for a traceback.
    fileprivate static let quotedLogBytesMax = 8 << 10
    /// A longer line is logged in pieces.
    fileprivate static let clusterLogLineBytesMax = 64 << 10
    /// How long the end of that log is awaited. A program that the cluster has left may keep it open.
    fileprivate static let clusterLogEndSeconds = 2
}

/// The standard error of an embedded cluster. It is passed on, and its end is kept, because whatever keeps a
/// cluster from starting says so there, the dynamic linker included.
final class ClusterLog: Sendable {
    private let stream: FileDescriptor
    /// Nil: the log goes to this process's standard error.
    private let logger: Logger?
    private let tail = ClientMutex<[UInt8]>([])
    private let reading = DispatchGroup()

    init(reading stream: consuming FileDescriptor, logger: Logger?) {
        self.stream = stream
        self.logger = logger
    }

    /// Returns the thread that reads, which ends with the log.
    func start() throws(PosixError) -> OSThread {
        reading.enter()
        do {
            return try OSThread(name: "isthmus-log") { [self] in
                try? passOn()
                reading.leave()
            }
        } catch {
            reading.leave()
            throw error
        }
    }

    /// Returns whether the log has ended in time.
    func waitForEnd() -> Bool {
        reading.wait(timeout: .now() + .seconds(Limits.clusterLogEndSeconds)) == .success
    }

    var lastLines: String {
        String(decoding: tail.withLock { $0 }, as: UTF8.self).split(separator: "\n").joined(separator: "\n")
    }

    private func passOn() throws(PosixError) {
        var poller = try Poller()
        try poller.watch(stream.rawValue, token: 0)
        var piece = [UInt8](repeating: 0, count: Limits.quotedLogBytesMax)
        var line: [UInt8] = []
        defer { log(&line) }
        while true {
            switch try stream.read(into: &piece) {
            case .endOfFile: return
            case .wouldBlock: _ = try poller.wait(until: .distantFuture, now: MonotonicClock.now)
            case .bytes(let count):
                let bytes = Array(piece[..<count])
                tail.withLock { $0 = Array(($0 + bytes).suffix(Limits.quotedLogBytesMax)) }
                guard logger != nil else {
                    StandardStream.error.write(bytes)
                    continue
                }
                for byte in bytes {
                    if byte == UInt8(ascii: "\n") { log(&line) } else { line.append(byte) }
                    if line.count >= Limits.clusterLogLineBytesMax { log(&line) }
                }
            }
        }
    }

    /// An event is `TIME LEVEL TEXT`. Anything else is the last word of a program.
    private func log(_ line: inout [UInt8]) {
        guard let logger, !line.isEmpty else { return }
        let text = String(decoding: line, as: UTF8.self)
        line = []
        let words = text.split(separator: " ", maxSplits: 2)
        if words.count == 3, words[0].hasSuffix("Z"), let level = Logger.Level(rawValue: String(words[1])) {
            logger.log(level: level, "\(words[2])", source: "cluster")
        } else {
            logger.error("\(text)", source: "cluster")
        }
    }
}
