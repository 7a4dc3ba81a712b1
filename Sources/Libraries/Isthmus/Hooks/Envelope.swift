import FoundationEssentials
import TaskModel
import Wire

extension Limits {
    /// The headers of one task or message. The baggage of W3C may take half of this.
    static let contextBytesMax = 16 << 10
}

/// The context that precedes the arguments of a task or the value of a message (docs/internals/context.md).
/// So it is no part of a definition or of options.
struct Envelope: Codable, Sendable {
    let headers: [String: String]
    let name: String?
    let queue: String?
    /// 0 for the runs of a schedule, which count as sent when they arrive.
    let sent: Double

    private static let (marker, extensionType, version): (UInt8, UInt8, UInt8) = (0xc8, 16, 1)
    private static let headBytes = 7
    /// Arrays after the envelope stay aligned.
    private static let alignment = 64
    /// A served queue puts this before a message.
    private static let listOfOne: UInt8 = 0x91

    /// These only identify a trace, so no result depends on them.
    private static let traceHeaders: Set<String> = ["traceparent", "tracestate"]

    /// The headers that are a part of the key of a cached result, in the same order in every process.
    var keyedHeaders: [NeutralPair] {
        headers.filter { !Self.traceHeaders.contains($0.key) }.sorted { $0.key < $1.key }
            .map { NeutralPair(.string($0.key), .string($0.value)) }
    }

    /// The bytes for a task that is submitted now. A command has no hooks.
    static func current(for function: TaskFunction, _ options: TaskOptions) throws -> [UInt8] {
        function.kind == .command ? [] : try current(name: options.name, queue: nil)
    }

    /// The bytes for all runs of a schedule. Each begins a trace of its own.
    static func ofSchedule(_ function: TaskFunction, _ options: TaskOptions) throws -> [UInt8] {
        let headers = currentHeaders().filter { !traceHeaders.contains($0.key) }
        return function.kind == .command ? [] : try encode(headers, name: options.name, queue: nil, sent: 0)
    }

    /// The bytes for a step. Its span is a child of the one that has enqueued its job, because the span of an
    /// attempt is lost if that crashes or gives up its process.
    static func ofStep(_ function: TaskFunction, _ options: TaskOptions, inJobWith arrived: [String: String])
        throws -> [UInt8]
    {
        var headers = currentHeaders()
        if arrived["traceparent"] != nil { for key in traceHeaders { headers[key] = arrived[key] } }
        return try $headersOfMap.withValue(headers) { try current(for: function, options) }
    }

    /// The context in which a map was made, while its reader submits further elements.
    @TaskLocal static var headersOfMap: [String: String]?

    static func currentHeaders() -> [String: String] {
        let hooks = TaskHooks.all
        if !hooks.isEmpty, let headersOfMap { return headersOfMap }
        var headers: [String: String] = [:]
        for hook in hooks { hook.inject(into: &headers) }
        return headers
    }

    /// Empty if the hooks have nothing to send.
    static func current(name: String?, queue: String?) throws -> [UInt8] {
        try encode(currentHeaders(), name: name, queue: queue, sent: Date().timeIntervalSince1970)
    }

    private static func encode(
        _ headers: [String: String], name: String?, queue: String?, sent: @autoclosure () -> Double
    ) throws -> [UInt8] {
        if headers.isEmpty { return [] }
        let envelope = Envelope(headers: headers, name: name, queue: queue, sent: sent())
        let body = try NeutralWriting<Envelope>().write(envelope).encoded()
        guard body.count <= Limits.contextBytesMax else {
            throw IsthmusError.limit(
                "the context of the hooks has \(body.count) bytes, at most \(Limits.contextBytesMax) are "
                    + "allowed: pass large data as an argument")
        }
        let size = (headBytes + body.count + alignment - 1) / alignment * alignment
        var bytes = [marker, UInt8((size - 4) >> 8), UInt8((size - 4) & 255), extensionType, version]
        bytes += [UInt8(body.count >> 8), UInt8(body.count & 255)]
        bytes += body
        return bytes + repeatElement(0, count: size - bytes.count)
    }

    /// Decodes neutral arguments or a message; nil if they have no envelope.
    static func open(_ buffer: NeutralBuffer, hasOrigins: Bool = true) throws(NeutralError) -> (
        Envelope, NeutralValue
    )? {
        guard buffer.count > alignment else { return nil }
        let start = buffer.withBytes { bytes -> Int? in
            var reader = ByteReader(bytes)
            let first = try? reader.uint8("marker")
            if first == listOfOne, (try? reader.uint8("marker")) == marker { return 1 }
            return first == marker ? 0 : nil
        }
        guard let start else { return nil }
        let head = buffer.withBytes { $0.copied(start..<(start + headBytes)) }
        guard head[3] == extensionType else { return nil }
        guard head[4] == version else {
            throw NeutralError("a context in format \(head[4]): build this program with the newer release")
        }
        func length(at place: Int) -> Int { Int(head[place]) << 8 | Int(head[place + 1]) }
        let (end, bodyStart) = (start + 4 + length(at: 1), start + headBytes)
        let body = bodyStart..<(bodyStart + length(at: 5))
        guard body.upperBound <= end, end < buffer.count else {
            throw NeutralError("a context that is cut short")
        }
        let fields = try NeutralValue(decoding: buffer.withBytes { $0.copied(body) })
        let rest = rest(of: buffer, from: end)
        let value = try hasOrigins ? NeutralValue(viewing: rest) : NeutralValue(decoding: rest.array)
        return (try NeutralReading<Envelope>().read(fields), start == 0 ? value : .array([value]))
    }

    private static func rest(of buffer: NeutralBuffer, from start: Int) -> NeutralBuffer {
        if case .view(let owner, let range) = buffer { return .view(owner, range.dropFirst(start)) }
        return .array(buffer.withBytes { $0.copied(start..<buffer.count) })
    }

    func arrival(at receiver: String, task: String?, attempt: Int) -> Arrival {
        Arrival(
            headers: headers, name: name ?? receiver, task: task, queue: queue, attempt: attempt,
            sent: sent == 0 ? Date() : Date(timeIntervalSince1970: sent))
    }
}

extension QueueHandle {
    /// For a message that is put now. Other programs read the entries of Redis, so these have none.
    func envelope() throws -> [UInt8] {
        transport is ClusterQueue ? try Envelope.current(name: nil, queue: name) : []
    }
}
