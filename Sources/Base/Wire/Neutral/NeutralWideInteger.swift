// MessagePack has no integers of more than 64 bits, so these cross as their decimal text in a tagged map.

extension NeutralValue {
    private static let integerTag = "isthmus.integer"

    init(wide number: some FixedWidthInteger) {
        let isNarrow = Int64(exactly: number) != nil || UInt64(exactly: number) != nil
        self = isNarrow ? NeutralValue(number) : .tagged(Self.integerTag, .string(String(number)))
    }

    /// The text of an integer of more than 64 bits; nil for other values.
    package var wideInteger: String? {
        guard case .map(let pairs) = self, pairs.count == 1, pairs[0].key.string == Self.integerTag,
            let text = pairs[0].value.string
        else { return nil }
        let digits = text.utf8.dropFirst(text.hasPrefix("-") ? 1 : 0)
        let areDigits = digits.allSatisfy { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        return areDigits && !digits.isEmpty && digits.first != UInt8(ascii: "0") ? text : nil
    }
}
