// The entry point for fuzzing what a stranger's bytes reach at the ports with ZMTP. It is compiled with
// ZmtpReader.swift, CurveServer.swift and ChunkCipher.swift.
//
// The first byte chooses the port and how far the peer has come, and the second how the rest is split. No
// fuzzer can guess a box, so a peer that knows the public key of the port is played here.

import Ciphers
import TaskModel
import Wire
import ZeroMQ

private let server = CryptoBox.newKeyPair()
private let client = CryptoBox.newKeyPair()
private let helloBox = CryptoBox(publicKey: server.publicKey, secretKey: client.secretKey)!

private enum Start: UInt8 {
    case chunkPort, curvePort, afterHello
    /// The input is the content of an INITIATE, the properties in one with a genuine vouch, or a MESSAGE.
    case inInitiate, inProperties, inMessage
}

private struct Port: ~Copyable {
    var reader: ZmtpReader
    var answer: [UInt8] = []
    let step: Int

    mutating func feed(_ bytes: [UInt8]) throws {
        var offset = 0
        while offset < bytes.count {
            switch try reader.step(bytes, at: &offset, end: min(offset + step, bytes.count)) {
            case .hungry: break
            case .handshake(let bytes): answer = bytes
            case .ping(let body): precondition(Zmtp.pong(to: body).count <= 21, "a PONG grows with its PING")
            case .message:
                precondition(reader.curve == nil || reader.allowance == nil, "a message before the handshake")
                for box in reader.takeMessage(from: nil).attachments {
                    let position = ChunkCipher(key: server.secretKey).position(requestedIn: box)
                    precondition(position == nil, "a request without the key")
                }
            }
            let taken = offset + reader.missing - Zmtp.greetingBytes - 9
            precondition(
                reader.allowance == nil || taken <= Limits.strangerBytesMax, "a stranger costs too much")
        }
    }

    mutating func play(_ start: Start, _ input: [UInt8]) throws {
        if start == .chunkPort || start == .curvePort { return try feed(input) }
        let proof = helloBox.sealed(Array(repeating: 0, count: 64), "CurveZMQHELLO---", 1)
        let padding = [UInt8](repeating: 0, count: 72)
        try feed(Zmtp.curveGreeting + Zmtp.command("HELLO", [1, 0] + padding + client.publicKey + proof))
        if start == .afterHello { return try feed(input) }
        let welcome = helloBox.open(answer[26...], nonce: Array("WELCOME-".utf8) + answer[10..<26])!
        let box = CryptoBox(publicKey: Array(welcome[..<32]), secretKey: client.secretKey)!
        var content = client.publicKey + padding[..<16]
        content += box.seal(
            client.publicKey + server.publicKey, nonce: Array("VOUCH---".utf8) + padding[..<16])
        content += start == .inProperties ? input : Zmtp.properties(.dealer)
        let sealed = box.sealed(start == .inInitiate ? input : content, "CurveZMQINITIATE", 2)
        try feed(Zmtp.command("INITIATE", Array(welcome[32...]) + sealed))
        guard start == .inMessage else { return }
        try feed(Zmtp.command("MESSAGE", box.sealed(input, "CurveZMQMESSAGEC", 3)))
    }
}

extension CryptoBox {
    fileprivate func sealed(_ plain: [UInt8], _ prefix: String, _ number: UInt8) -> [UInt8] {
        let nonce = [0, 0, 0, 0, 0, 0, 0, number]
        return nonce + seal(plain, nonce: Array(prefix.utf8) + nonce)
    }
}

/// Only a peer that has completed the handshake may be trusted in the end.
@_cdecl("LLVMFuzzerTestOneInput")
public func testOneInput(_ pointer: UnsafePointer<UInt8>, _ count: Int) -> CInt {
    let bytes = unsafe Array(UnsafeBufferPointer(start: pointer, count: count))
    guard count >= 2, let start = Start(rawValue: bytes[0]) else { return 0 }
    let keys = CurveKeys(publicKey: z85(server.publicKey), secretKey: z85(server.secretKey), allowed: nil)
    let curve = start == .chunkPort ? nil : CurveServer(keys)
    var port = Port(
        reader: ZmtpReader(as: .router, messageBytesMax: .max, curve: curve), step: Int(bytes[1]) + 1)
    port.reader.allowance = Limits.strangerBytesMax
    // A fault closes the connection, which is the right answer to most inputs.
    try? port.play(start, Array(bytes[2...]))
    let isTrusted = port.reader.allowance == nil
    precondition(start == .inProperties || isTrusted == (start == .inMessage), "the wrong peer is trusted")
    return 0
}
