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
}
