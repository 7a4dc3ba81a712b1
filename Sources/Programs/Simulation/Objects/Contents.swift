import ObjectStore
import TaskModel
import ZeroMQ

/// The bytes of arguments and values. They follow from a label and a size, and begin with both, so any byte
/// that is wrong, missing or in the wrong place is noticed.
enum Contents {
    static let bytesMin = 48
    private static let offsets = 1_000

    /// Letters, because strings are compared quickly even in a build that is not optimised.
    private static let noise: [UInt8] = {
        var random = RandomNumbers(seed: 1)
        return (0..<ObjectSetting.giantBytes + offsets).map { _ in UInt8(97 + random.below(26)) }
    }()

    private static func bytes(_ label: Int, count: Int) -> [UInt8] {
        let (head, start) = (Array("\(label) \(count) ".utf8), label % offsets)
        return head + noise[start..<start + count - head.count]
    }

    /// The label of a result.
    static func label(of task: Int, inputs: [Int]) -> Int {
        var hash = TraceHash()
        for word in [task] + inputs { hash.add(UInt64(word)) }
        return Int(hash.value >> 8)
    }

    /// A payload in one of the layouts that clients and executors write.
    static func value(_ label: Int, count: Int, _ codec: Codec, _ random: inout RandomNumbers) -> StoredValue
    {
        let all = bytes(label, count: count)
        let cut = codec == .pickle && random.happens(500) ? random.number(1...count) : count
        let main = Array(all[..<cut])
        let buffers = cut == count ? [] : [MessagePart(Message(copying: Array(all[cut...])))]
        if random.happens(500) { return StoredValue(codec: codec, inline: main, attachments: buffers) }
        return StoredValue(
            codec: codec, inline: nil, attachments: [MessagePart(Message(copying: main))] + buffers)
    }

    /// Nil unless every byte is right.
    static func label(of value: StoredValue) -> Int? {
        var all = value.inline ?? []
        for part in value.attachments { all += part.message.bytes }
        guard (bytesMin...ObjectSetting.giantBytes).contains(all.count),
            let label = Int(String(decoding: all.prefix { $0 != 32 }, as: UTF8.self)), label >= 0
        else { return nil }
        let expected = bytes(label, count: all.count)
        return String(decoding: all, as: UTF8.self) == String(decoding: expected, as: UTF8.self) ? label : nil
    }
}
