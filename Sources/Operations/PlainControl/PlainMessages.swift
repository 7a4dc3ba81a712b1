// The control API for a cluster without gRPC. A caller connects to a Unix socket, writes a request as one
// line of JSON, and reads a response as one line. `isthmus` translates the calls of its commands to this.

internal import FoundationEssentials
internal import Inspection
package import MetricStore
internal import SchedulerServer
internal import TaskModel
internal import Wire

extension Limits {
    /// Far more than any request of a command, which has names and ids but no values.
    static let plainRequestBytesMax = 1 << 20
    /// Bytes are written as numbers, so this is enough for about 60 MiB of output or of messages.
    static let plainResponseBytesMax = 256 << 20
    /// Each has a thread while it waits. Further callers stay in the socket's backlog.
    static let plainCallersMax = 16
    /// Before accepting is tried again, for example while the process has no descriptor left.
    static let plainAcceptPause = Duration.seconds(1)
}

/// The questions of `SchedulerControl` that make sense for a cluster with one worker.
enum PlainQuestion: Codable, Sendable {
    case status
    case process
    case nodes
    case tasks(filter: TaskFilter, limit: Int, after: TaskCursor?)
    case explain(task: TaskID)
    case output(task: TaskID)
    case cancel(task: TaskID)
    /// The arguments are in the neutral encoding.
    case call(service: String, verb: String, name: String, arguments: Data)
}

/// What every message has, so that two releases can always tell that they differ. Its keys never change.
struct PlainHeader: Codable, Sendable {
    var format = UInt64(ProtocolVersion.current)
    var release = ProductVersion.text
}

struct PlainMessage<Body: Codable & Sendable>: Codable, Sendable {
    var header = PlainHeader()
    var body: Body?
    var error: ControlError?

    private struct Opening: Decodable {
        let header: PlainHeader
    }

    func line() throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.nonConformingFloatEncodingStrategy = .convertToString(
            positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
        return try encoder.encode(self) + [UInt8(ascii: "\n")]
    }

    /// `sender` and `receiver` name the two processes, in case their protocol numbers differ.
    /// - Throws: the error that the message has, or why it cannot be read.
    static func body(of line: [UInt8], from sender: String, to receiver: String) throws(ControlError) -> Body
    {
        let decoder = JSONDecoder()
        decoder.nonConformingFloatDecodingStrategy = .convertFromString(
            positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
        guard let header = try? decoder.decode(Opening.self, from: Data(line)).header else {
            throw .failed("the message is not one of the command isthmus or of an embedded cluster")
        }
        guard header.format == ProtocolVersion.current else {
            throw .failed(
                ProtocolVersion.mismatch(
                    sender, speaks: header.format, release: header.release, own: receiver))
        }
        guard let message = try? decoder.decode(Self.self, from: Data(line)) else {
            throw .failed("the message of \(sender) cannot be read")
        }
        guard let body = message.body else { throw message.error ?? .failed("the message is empty") }
        return body
    }
}

/// The only reply to a call of a service.
struct PlainReply: Codable, Sendable {
    private struct Value: Codable {
        let codec: Codec
        let bytes: Data
    }

    private let isError: Bool
    private let value: Data
    private let values: [Value]

    init(_ reply: ServiceReply) throws {
        (isError, value) = (reply.isError, Data(try reply.value.encoded()))
        values = reply.values.map { Value(codec: $0.codec, bytes: Data($0.bytes)) }
    }

    func reply() throws(NeutralError) -> ServiceReply {
        var reply = ServiceReply(
            request: 1, value: try NeutralValue(decoding: Array(value)),
            values: values.map { EncodedValue($0.codec, Array($0.bytes)) })
        reply.isError = isError
        return reply
    }
}

/// What `isthmus status` shows of the scheduler's process.
package struct ProcessFigures: Codable, Sendable {
    package struct Sample: Codable, Sendable {
        package let name: String
        package let labels: [String: String]
        package let value: Double
    }

    package let residentBytes: UInt64
    package let metrics: [Sample]

    /// Those of this process.
    package init(_ registry: MetricsRegistry) {
        residentBytes = ProcessMemory.residentBytes()
        metrics = registry.samples().map { sample in
            let labels = Dictionary(sample.labels.map { ($0.name, $0.value) }) { $1 }
            return Sample(name: sample.name, labels: labels, value: sample.value)
        }
    }
}
