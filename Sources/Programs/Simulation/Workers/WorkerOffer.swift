import TaskModel
import WorkerCore

/// What a worker offers in its hello. All processes of the worker offer the same.
struct WorkerOffer: BitwiseCopyable {
    var slots: Int
    var kinds: KindTable<ExecutorTraits?>
    /// The resources that the running attempts share.
    var amounts: Amounts
    /// The labels, as a bit set.
    var labels: UInt8
    /// The engine that the worker represents; 0 for none.
    var engine: UInt8 = 0
    /// How much later than the others its first process starts.
    var lateness = Interval.zero
    var transport = Transport.tcp
    /// A worker without an object store gets bytes, as engines do.
    var hasStore = true
    var hasLargeDisk = false

    enum Transport { case inproc, ipc, tcp }

    /// Whether it is in the scheduler's process.
    var isEmbedded: Bool { transport == .inproc }

    var python: Bool { kinds[.python] != nil }
    var swift: Bool { kinds[.swift] != nil }

    /// Whether the worker can ever run a task of this kind with this request.
    func serves(_ kind: ExecutorKind, _ request: PlacementRequest) -> Bool {
        kinds[kind] != nil && amounts.missing(for: request.amounts) == nil && suits(request)
            && isEligible(for: request)
    }

    /// Whether the labels match the request.
    func suits(_ request: PlacementRequest) -> Bool {
        labels & request.labels == request.labels && labels & request.avoids == 0
    }
}

extension WorkerOffer {
    /// A worker for plain Python and Swift tasks.
    init(slots: Int, spares: Int = 0) {
        self.init(slots: slots, kinds: KindTable(repeating: nil), amounts: Amounts(cpus: slots), labels: 0)
        kinds[.python] = .python(spares: spares)
        kinds[.swift] = .swift
    }
}
