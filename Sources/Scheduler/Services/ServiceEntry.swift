// What the store keeps for the services. A change and the receipt of its call are one entry, so that the
// next leader has both or neither.
//
//     entry     u8 version, u8 flags (1 receipt, 2 change), [receipt], [change]
//     receipt   u64 session, u64 request, u64 latest, u64 answered, u32 length, the neutral reply
//     change    texts of service, kind and name, u32 count, i64 each, u32 count, texts, payloads to the end
//     text      u32 length, UTF-8

import TaskModel
package import Wire

package struct ServiceEntry {
    static let latestVersion: UInt8 = 2

    var version = Self.latestVersion
    var receipt: Receipt?
    package var service = ""
    package var change: Change?

    package func encode(into writer: inout ByteWriter) {
        writer.uint8(version)
        writer.uint8((receipt == nil ? 0 : 1) | (change == nil ? 0 : 2))
        if let receipt {
            writer.numbers([
                receipt.call.session.rawValue, receipt.call.request, receipt.latest, receipt.answered,
            ])
            do throws(NeutralError) {
                try writer.sizedNeutral(receipt.reply)
            } catch {
                preconditionFailure("the reply of a service cannot be written: \(error)")
            }
        }
        guard let change else { return }
        writer.sizedText(service)
        writer.sizedText(change.kind)
        writer.sizedText(change.name)
        writer.uint32(UInt32(change.numbers.count))
        writer.numbers(change.numbers)
        writer.uint32(UInt32(change.texts.count))
        for text in change.texts { writer.sizedText(text) }
        for value in change.values { writer.inlinePayload(value.codec, value.bytes) }
    }
}

extension ServiceEntry {
    @_lifetime(reader: copy reader)
    package init(decoding reader: inout ByteReader) throws(WireError) {
        version = try reader.uint8("version of a service's entry")
        guard (1...Self.latestVersion).contains(version) else {
            throw WireError("it has a service's entry of the version \(version); use a newer release")
        }
        let flags = try reader.uint8("flags")
        if flags & 1 != 0 {
            let numbers = try reader.numbers(4, as: UInt64.self)
            receipt = Receipt(
                call: CallID(session: SessionID(numbers[0]), request: numbers[1]), latest: numbers[2],
                answered: numbers[3], reply: try reader.sizedNeutral())
        }
        guard flags & 2 != 0 else { return }
        service = try reader.sizedText()
        var read = Change(try reader.sizedText(), try reader.sizedText())
        let count = Int(try reader.uint32("count of numbers"))
        read.numbers = try reader.numbers(count, as: Int64.self)
        for _ in 0..<(try reader.uint32("count of texts")) { read.texts.append(try reader.sizedText()) }
        read.values = try reader.encodedValues()
        change = read
    }
}

/// In version 1, all spellings that Unicode calls equivalent were one name, and a change has that of its
/// caller. Such changes only fit the state together, so they all get the spelling that came first.
struct StoredSpellings {
    /// The other services have stored one spelling, or name their rows by numbers.
    private static let services = ["queues", "topics", "schedules", "counters", "events"]
    private static let deadLetters = ".dead"

    /// Its keys are of the type `String`, because that compares as version 1 did.
    private var known: [[String]: String] = [:]

    mutating func first(of name: String, in service: String) -> String {
        guard Self.services.contains(service), !name.utf8.allSatisfy({ $0 < 0x80 }) else { return name }
        if service == "queues", name.hasSuffix(Self.deadLetters) {
            return first(of: String(name.dropLast(Self.deadLetters.count)), in: service) + Self.deadLetters
        }
        let spelling = known[[service, name]] ?? name
        known[[service, name]] = spelling
        return spelling
    }
}

extension ByteWriter {
    fileprivate mutating func sizedText(_ value: String) {
        uint32(UInt32(value.utf8.count))
        text(value)
    }
}

extension ByteReader {
    @_lifetime(self: copy self)
    fileprivate mutating func sizedText() throws(WireError) -> String {
        let count = Int(try uint32("length of a text"))
        return try string(count, "text")
    }
}
