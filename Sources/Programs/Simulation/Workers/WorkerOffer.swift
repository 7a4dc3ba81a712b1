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
