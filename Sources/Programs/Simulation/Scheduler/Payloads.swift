import TaskModel
import Wire

/// What the payloads of the protocol stand for. The scheduler passes them on without reading them, so a
/// number in them is enough to find the simulated content again.
final class Payloads {
    /// The size of a payload that only contains a number.
    static let numberBytes = 8
    /// Larger values travel as attachments.
    static let inlineBytesMax = 4 << 10

    private var specs: [TaskSpec] = []
    private var producers: [Token: TaskID] = [:]
    /// The tasks whose values were converted, by the conversion.
    private var sources: [TaskID: TaskID] = [:]
    private var fillers: [Int: [UInt8]] = [:]

    func add(_ spec: TaskSpec) -> UInt64 {
        specs.append(spec)
        return UInt64(specs.count - 1)
    }

    func spec(_ number: UInt64) -> TaskSpec? {
        number < specs.count ? specs[Int(number)] : nil
    }

    /// The token is the value of this attempt, or of the task whose value the attempt has converted.
    func note(_ token: Token, of task: TaskID) {
        if producers[token] == nil { producers[token] = task }
    }

    func producer(of token: Token) -> TaskID? { producers[token] }

    func note(_ conversion: TaskID, converts task: TaskID) { sources[conversion] = task }

    func source(of task: TaskID) -> TaskID { sources[task] ?? task }

    /// Meaningless bytes that give a value its size. All values of a size share them.
    func filler(_ count: Int) -> [UInt8] {
        if let known = fillers[count] { return known }
        let made = [UInt8](repeating: 0, count: count)
        fillers[count] = made
        return made
    }
}

extension ByteWriter {
    /// Writes a payload that contains a number.
    mutating func payload(_ codec: Codec, _ number: UInt64) {
        payloadHeader(codec, .inline, count: Payloads.numberBytes)
        uint64(number)
    }
}
