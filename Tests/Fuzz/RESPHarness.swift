// The entry point for fuzzing the parser of Redis's replies. It is compiled with RESP.swift alone.

/// Parses the input whole and in pieces. Both must give the same replies, and both or neither must refuse it.
@_cdecl("LLVMFuzzerTestOneInput")
public func testOneInput(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
    let bytes = unsafe Array(UnsafeBufferPointer(start: start, count: count))
    let size = 1 + count / 64 + count % 5
    precondition(parse(bytes, size: count + 1) == parse(bytes, size: size), "the pieces change the result")
    return 0
}

/// The replies, followed by nil if the rest is refused.
private func parse(_ bytes: [UInt8], size: Int) -> [Reply?] {
    var parser = RESPParser()
    var replies: [Reply?] = []
    for start in stride(from: 0, to: bytes.count, by: size) {
        parser.feed(Array(bytes[start...].prefix(size)))
        do {
            while let reply = try parser.next() { replies.append(reply) }
        } catch {
            return replies + [nil]
        }
    }
    return replies
}
