// The entry point for fuzzing the parser of gossip packets, as if the cipher had accepted each input. It is
// compiled with PacketFormat.swift.

import GossipCore

/// What is accepted must be written and read again unchanged, in as many bytes as the core expects.
@_cdecl("LLVMFuzzerTestOneInput")
public func testOneInput(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
    let bytes = unsafe Array(UnsafeBufferPointer(start: start, count: count))
    guard let header = try? PacketHeader.decode(bytes),
        let packet = try? Packet(header, body: Array(bytes[PacketHeader.byteCount...]))
    else { return 0 }
    let (body, tagBytes) = (packet.body, 16)
    precondition(bytes.starts(with: header.encoded), "the header has changed")
    precondition((try? Packet(header, body: body)) == packet, "the packet has changed")
    precondition(packet.bytes == PacketHeader.byteCount + body.count + tagBytes, "the size is miscounted")
    return 0
}
