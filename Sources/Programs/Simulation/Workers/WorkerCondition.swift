/// What the world asks about the executors of a worker.
extension WorkerNode {
    /// Whether the worker and all executors that it has started are ready.
    var isFit: Bool {
        guard case .serving = stage else { return false }
        return executors.allSatisfy { $0.isFit }
    }

    func recover() { for executor in executors { executor.recover() } }
    var state: String { "\(stage), executors \(executors.map(\.state).joined(separator: " "))" }

    /// An executor that is running an attempt, for the injection of faults.
    var busyPlace: Int? { executors.firstIndex { $0.isBusy } }
}
