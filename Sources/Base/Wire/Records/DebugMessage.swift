package import TaskModel

extension Limits {
    /// `faulthandler` writes at most 100 frames of each of 100 threads.
    package static let stackDumpBytesMax = 1 << 20
}

/// A message about the stack or a breakpoint of a running attempt; see docs/internals/debugging.md. It has
/// the same form between executor, worker, scheduler and client.
package struct DebugMessage: Hashable, Sendable {
    package enum Kind: UInt8, Sendable {
        case stackRequest = 1
        case stack = 2
        /// Python has not answered, so the executor is to write all stacks without taking the GIL.
        case dumpRequest = 3
        case dumped = 4
        /// The attempt has stopped in the debugger, at the place in the text.
        case paused = 5
        /// The attempt runs to its next line, and keeps its turn at the client.
        case stepping = 6
        case continued = 7
        /// The debugger shows the text, and waits for a command.
        case prompt = 8
        /// The debugger lacks the source of the file in the text.
        case sourceRequest = 9
        case answer = 10
        /// Nobody will answer, for the reason in the text.
        case refused = 11
    }

    /// The name of the service, and of the field with which a peer says that it takes these messages.
    package static let service = "debugging"

    package let kind: Kind
    package let attempt: AttemptID
    /// Identifies a request for a stack, or a debugger.
    package let number: UInt64
    package let text: String

    package init(_ kind: Kind, _ attempt: AttemptID, number: UInt64, _ text: String = "") {
        self.kind = kind
        self.attempt = attempt
        self.number = number
        self.text = text
    }

    package init(decoding bytes: [UInt8]) throws(WireError) {
        self = try NeutralBuffer.array(bytes).withBytes { (bytes: RawSpan) throws(WireError) in
            var reader = ByteReader(bytes)
            guard let kind = Kind(rawValue: try reader.uint8("kind")) else {
                throw WireError("an unknown kind of debug message")
            }
            let attempt = try reader.attempt()
            let number = try reader.uint64("number")
            return DebugMessage(kind, attempt, number: number, try reader.string(reader.remaining, "text"))
        }
    }

    package var encoded: ServiceMessage {
        var writer = ByteWriter()
        writer.uint8(kind.rawValue)
        writer.attempt(attempt)
        writer.uint64(number)
        writer.text(text)
        return ServiceMessage(service: Self.service, writer.bytes)
    }

    /// Another message about the same request or debugger.
    package func reply(_ kind: Kind, _ text: String = "") -> DebugMessage {
        DebugMessage(kind, attempt, number: number, text)
    }
}
