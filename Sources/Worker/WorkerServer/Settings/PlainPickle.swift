import Wire

/// Reads a pickle of protocol 5 that has only texts, bytes, integers, flags and containers. Nothing is run.
///
/// Jobs store the arguments of their code's setup in this form. A text that is not UTF-8 becomes bytes.
struct PlainPickle {
    private var stack: [NeutralValue] = []
    private var marks: [Int] = []
    /// Nil for a list or a dictionary, which is filled only after it has been noted.
    private var memo: [NeutralValue?] = []

    static func read(_ bytes: RawSpan) throws(WireError) -> NeutralValue {
        var (reader, pickle) = (ByteReader(bytes), PlainPickle())
        // The names in the comments are those of Python's `pickletools`.
        while true {
            let opcode = try reader.uint8("opcode")
            switch opcode {
            case 0x80: try reader.skip(1, "protocol")  // PROTO
            case 0x95: try reader.skip(8, "frame length")  // FRAME
            case 0x2e: return try pickle.pop(1)[0]  // STOP
            case 0x68: try pickle.recall(Int(try reader.uint8("index")))  // BINGET
            case 0x6a: try pickle.recall(Int(try reader.uint32("index")))  // LONG_BINGET
            case 0x8c, 0x58, 0x43, 0x42:  // SHORT_BINUNICODE, BINUNICODE, SHORT_BINBYTES, BINBYTES
                let isShort = opcode == 0x8c || opcode == 0x43
                let count = isShort ? Int(try reader.uint8("length")) : Int(try reader.uint32("length"))
                let content = bytes.copied(try reader.range(count, "content"))
                let text = opcode == 0x8c || opcode == 0x58 ? String(validating: content, as: UTF8.self) : nil
                pickle.stack.append(text.map { .string($0) } ?? .bytes(content))
            case 0x4b: pickle.stack.append(NeutralValue(try reader.uint8("number")))  // BININT1
            case 0x4d: pickle.stack.append(NeutralValue(try reader.uint16("number")))  // BININT2
            case 0x4a: pickle.stack.append(NeutralValue(try reader.uint32("number")))  // BININT
            case 0x8a:  // LONG1. No number of a setup is negative.
                let digits = bytes.copied(try reader.range(Int(try reader.uint8("length")), "number"))
                pickle.stack.append(
                    NeutralValue(digits.reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }))
            default: try pickle.perform(opcode)
            }
        }
    }

    /// The opcodes without an argument.
    private mutating func perform(_ opcode: UInt8) throws(WireError) {
        switch opcode {
        case 0x4e: stack.append(.null)  // NONE
        case 0x88, 0x89: stack.append(.bool(opcode == 0x88))  // NEWTRUE, NEWFALSE
        case 0x5d, 0x29: stack.append(.array([]))  // EMPTY_LIST, EMPTY_TUPLE
        case 0x7d: stack.append(.map([]))  // EMPTY_DICT
        case 0x28: marks.append(stack.count)  // MARK
        case 0x85...0x87: stack.append(.array(try pop(Int(opcode - 0x84))))  // TUPLE1 to TUPLE3
        case 0x61: try add(try pop(1))  // APPEND
        case 0x73: try add(try pop(2))  // SETITEM
        case 0x65, 0x75: try add(try pop(stack.count - (marks.popLast() ?? 0)))  // APPENDS, SETITEMS
        case 0x94:  // MEMOIZE
            memo.append(stack.last == .array([]) || stack.last == .map([]) ? nil : stack.last)
        default: throw WireError("the pickle has the opcode \(opcode), so it is more than plain data")
        }
    }

    private mutating func recall(_ index: Int) throws(WireError) {
        guard index < memo.count, let value = memo[index] else {
            throw WireError("the pickle refers to a container twice")
        }
        stack.append(value)
    }

    private mutating func pop(_ count: Int) throws(WireError) -> [NeutralValue] {
        guard (0...stack.count).contains(count) else { throw WireError("the pickle lacks an item") }
        defer { stack.removeLast(count) }
        return Array(stack.suffix(count))
    }

    private mutating func add(_ items: [NeutralValue]) throws(WireError) {
        switch stack.popLast() {
        case .array(let elements)?: stack.append(.array(elements + items))
        case .map(let pairs)? where items.count.isMultiple(of: 2):
            let more = stride(from: 0, to: items.count, by: 2).map { NeutralPair(items[$0], items[$0 + 1]) }
            stack.append(.map(pairs + more))
        default: throw WireError("the pickle adds items to something that is no container")
        }
    }
}
