/// Reads the name from a pickle that only refers to an importable function, for use in listings.
///
/// Nothing is unpickled. Only the exact opcodes that Python writes for such a reference are recognised.
package enum PickledName {
    /// `module.qualified.name`, or the bare name of a built-in function.
    package static func read(_ bytes: RawSpan) -> String? {
        var reader = ByteReader(bytes)
        do throws(WireError) {
            guard try reader.uint8("opcode") == Opcode.protocolVersion else { return nil }
            try reader.skip(1, "version")
            guard try reader.uint8("opcode") == Opcode.frame else { return nil }
            try reader.skip(8, "frame length")
            guard let texts = try texts(&reader), reader.remaining == 0 else { return nil }
            if texts.count == 4, texts[0] == "celery.app.registry" { return texts[2] }
            // A method of a built-in class, such as `str.split`, is pickled as a call of `getattr`.
            let isMethod = texts.count == 5 && texts.starts(with: ["builtins", "getattr"])
            guard isMethod || texts.count == 2 else { return nil }
            let path = texts.dropFirst(isMethod ? 2 : 0)
            return path.dropFirst(path.first == "builtins" ? 1 : 0).joined(separator: ".")
        } catch {
            return nil
        }
    }

    /// The texts of a short pickle that consists only of names, and of a call with two of them.
    @_lifetime(reader: copy reader)
    private static func texts(_ reader: inout ByteReader) throws(WireError) -> [String]? {
        var texts: [String] = []
        var memo: [String?] = []
        var top: String?
        for _ in 0..<opcodesMax {
            switch try reader.uint8("opcode") {
            case Opcode.shortText:
                texts.append(try reader.string(Int(try reader.uint8("length")), "text"))
                top = texts.last
            case Opcode.recall:
                let index = Int(try reader.uint8("index"))
                guard index < memo.count, let text = memo[index] else { return nil }
                texts.append(text)
            case Opcode.memoize: memo.append(top.take())
            case Opcode.global: break
            case Opcode.pair, Opcode.call: guard texts.count > 2 else { return nil }
            case Opcode.stop: return texts
            default: return nil
            }
        }
        return nil
    }

    /// The pickle of a method has 19.
    private static let opcodesMax = 24

    /// The opcodes that are needed here; see Python's `pickletools`.
    private enum Opcode {
        static let protocolVersion: UInt8 = 0x80
        static let frame: UInt8 = 0x95
        static let shortText: UInt8 = 0x8c
        static let memoize: UInt8 = 0x94
        static let global: UInt8 = 0x93
        static let recall: UInt8 = 0x68
        static let pair: UInt8 = 0x86
        static let call: UInt8 = 0x52
        static let stop: UInt8 = 0x2e
    }
}
