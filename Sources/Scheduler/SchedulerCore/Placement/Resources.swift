// Amounts of resources that workers have and tasks take: cpu, memory, gpu and custom ones.
//
// They are stored in a vector of fixed length, so that comparing and adding takes only a few instructions
// and no allocation. The server assigns a kind to each custom name when it first occurs.

import TaskModel

/// An amount of each kind of resource: memory in bytes, everything else in thousandths.
package struct Resources: Hashable, Sendable, BitwiseCopyable {
    package static let cpu = 0
    package static let memory = 1
    package static let gpu = 2

    /// What a task takes if it asks for nothing: one cpu.
    package static let plain = Resources(cpu: 1_000)

    private var amounts = SIMD16<UInt64>()

    package init(cpu: UInt64 = 0) { amounts[Self.cpu] = cpu }

    /// At most `Limits.resourceAmountMax`, so that the sum over a worker's attempts does not overflow.
    package subscript(kind: Int) -> UInt64 {
        get { amounts[kind] }
        set {
            precondition(newValue <= Limits.resourceAmountMax, "an amount within Limits.resourceAmountMax")
            amounts[kind] = newValue
        }
    }

    package func fits(in room: Resources) -> Bool { all(amounts .<= room.amounts) }

    package static func + (left: Resources, right: Resources) -> Resources {
        var sum = left
        sum.amounts &+= right.amounts
        return sum
    }

    /// The remaining amounts; 0 where more is taken than there is.
    package static func - (left: Resources, right: Resources) -> Resources {
        var rest = left
        rest.amounts = left.amounts &- pointwiseMin(left.amounts, right.amounts)
        return rest
    }

    /// The kind that is used to search for a worker. Kinds other than cpu are scarcer and therefore
    /// preferred.
    var scarcest: Int {
        var kind = Limits.resourceKindsMax - 1
        while kind > Self.cpu, amounts[kind] == 0 { kind -= 1 }
        return kind
    }
}
