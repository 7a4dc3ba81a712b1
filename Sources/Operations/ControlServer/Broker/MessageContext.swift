internal import TaskModel
internal import Wire

extension EncodedValue {
    /// A message as plain MessagePack, without what its sender's hooks have put before it
    /// (docs/internals/context.md).
    var withoutContext: EncodedValue {
        guard codec == .neutral, bytes.count > 4, bytes[0] == 0xc8, bytes[3] == 16 else { return self }
        let length = Int(bytes[1]) << 8 | Int(bytes[2])
        return EncodedValue(.neutral, Array(bytes.dropFirst(4 + length)))
    }

    /// A message without the pickles that Swift keeps beside the fields of Python's records
    /// (docs/internals/values.md).
    var withoutOrigins: EncodedValue {
        // Only `viewing` accepts origins. Any other message is passed on byte for byte.
        guard codec == .neutral, (try? NeutralValue(decoding: bytes)) == nil,
            let plain = try? NeutralValue(viewing: .array(bytes)).fieldsOfRecords.encoded()
        else { return self }
        return EncodedValue(.neutral, plain)
    }
}

extension NeutralValue {
    fileprivate var fieldsOfRecords: NeutralValue {
        switch withoutOrigin {
        case .array(let elements): .array(elements.map(\.fieldsOfRecords))
        case .map(let pairs):
            .map(pairs.map { NeutralPair($0.key.fieldsOfRecords, $0.value.fieldsOfRecords) })
        case let other: other
        }
    }
}
