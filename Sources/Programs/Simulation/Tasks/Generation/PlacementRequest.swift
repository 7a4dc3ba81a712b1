// The resources and labels that workers offer and that tasks ask for.

import TaskModel
import Wire

/// Amounts of resources: memory in bytes, everything else in thousandths. They do not use the core's own
/// arithmetic, because that is under test.
struct Amounts: Hashable, BitwiseCopyable {
    enum Kind: Int, CaseIterable {
        case cpu, memory, gpu, custom
    }

    private var cpu: Int64 = 0
    private var memory: Int64 = 0
    private var gpu: Int64 = 0
    private var custom: Int64 = 0

    init(cpus: Int) { cpu = Int64(cpus) * 1_000 }

    subscript(kind: Kind) -> Int64 {
        get {
            switch kind {
            case .cpu: cpu
            case .memory: memory
            case .gpu: gpu
            case .custom: custom
            }
        }
        set {
            switch kind {
            case .cpu: cpu = newValue
            case .memory: memory = newValue
            case .gpu: gpu = newValue
            case .custom: custom = newValue
            }
        }
    }

    /// The first kind of which there is less here than in the other amounts; nil if there is enough of
    /// everything.
    func missing(for other: Amounts) -> Kind? {
        Kind.allCases.first { self[$0] < other[$0] }
    }

    mutating func add(_ other: Amounts) {
        for kind in Kind.allCases { self[kind] += other[kind] }
    }

    mutating func subtract(_ other: Amounts) {
        for kind in Kind.allCases { self[kind] -= other[kind] }
    }
}

/// What a task asks for, in addition to an executor of its kind.
struct PlacementRequest: Hashable, BitwiseCopyable {
    var amounts = Amounts(cpus: 1)
    /// The labels that the worker must have, and those that it must not have, as bit sets.
    var labels: UInt8 = 0
    var avoids: UInt8 = 0
    /// Whether to prefer workers that hold few tasks of the same function and session.
    var isSpread = false
    /// The engine that the task asks for; 0 for none.
    var backend: UInt8 = 0
}

extension PlacementRequest {
    /// The number of labels that workers may have. No worker has `labelOfNobody`.
    private static let labelCount = 3
    private static let labelOfNobody: UInt8 = 1 << 3
    /// Exactly one worker has it.
    static let labelOfOne: UInt8 = 1 << 4
    private static let gibibyte: Int64 = 1 << 30

    /// What a worker offers in addition to its slots.
    static func offer(slots: Int, isFirst: Bool, _ setting: Setting, _ random: inout RandomNumbers) -> (
        amounts: Amounts, labels: UInt8
    ) {
        var amounts = Amounts(cpus: slots)
        if setting.has(.scarceCpus) {
            // The first worker must be able to run a plain task. Otherwise a seed might consist of nothing
            // but refusals.
            amounts[.cpu] = Int64(random.number((isFirst ? 2 : 1)...(2 * slots + 2))) * 500
        }
        if setting.has(.resources) {
            amounts[.memory] = Int64(random.element(of: [0, 1, 4, 16])) * gibibyte
            amounts[.gpu] = Int64(random.element(of: [0, 1, 2, 4])) * 1_000
            amounts[.custom] = Int64(random.element(of: [0, 0, 1, 3])) * 1_000
        }
        let labels = setting.has(.labels) ? UInt8(random.below(1 << labelCount)) : 0
        return (amounts, labels)
    }

    /// Some requests that a worker of the seed can serve, and perhaps one that none can.
    static func draw(
        for workers: [WorkerOffer], _ setting: Setting, _ random: inout RandomNumbers
    ) -> [PlacementRequest] {
        var requests: [PlacementRequest] = []
        for _ in 0..<4 {
            let request = fulfilled(by: random.element(of: workers), setting, &random)
            if request != PlacementRequest() { requests.append(request) }
        }
        if setting.has(.unservable) {
            var request = requests.first ?? PlacementRequest()
            if random.happens(500) {
                request.labels |= labelOfNobody
            } else {
                let kind = random.element(of: Amounts.Kind.allCases)
                request.amounts[kind] =
                    (workers.map { $0.amounts[kind] }.max() ?? 0)
                    + (kind == .gpu ? 1_000 : random.element(of: [1, 1_000]))
            }
            requests.append(request)
        }
        return requests
    }

    private static func fulfilled(
        by worker: WorkerOffer, _ setting: Setting, _ random: inout RandomNumbers
    ) -> PlacementRequest {
        var request = PlacementRequest()
        if setting.has(.resources) {
            for kind in Amounts.Kind.allCases where worker.amounts[kind] > 0 && random.happens(500) {
                let all = worker.amounts[kind]
                // Nothing, a little, half of it, or everything.
                request.amounts[kind] = random.element(of: [0, all / 5, all / 2, all])
            }
        }
        if setting.has(.labels) {
            request.labels = worker.labels & UInt8(random.below(1 << labelCount))
            request.avoids = ~worker.labels & UInt8(random.below(1 << labelCount))
        }
        if setting.has(.spread) { request.isSpread = random.happens(500) }
        return request
    }
}

extension Amounts {
    /// The amounts as options of a task, except those that are the same in `other`.
    func fields(besides other: Amounts) -> [Field] {
        Kind.allCases.filter { self[$0] != other[$0] }.map { kind in
            Field("resource.\(kind)", .unsigned(UInt64(self[kind])))
        }
    }
}

/// The names of labels, from a bit set, one per line.
func labelLines(_ bits: UInt8) -> String {
    (0..<8).filter { bits >> $0 & 1 == 1 }.map { "label=\($0)" }.joined(separator: "\n")
}
