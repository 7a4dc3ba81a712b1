import TaskModel

/// The values that a worker holds, with which it replaces references. Corresponds to `HeldValues` in
/// WorkerServer.
struct HeldTokens {
    private struct Held {
        let token: Token
        let bytes: Int
        let isProduced: Bool
    }

    private var values: [TaskID: Held] = [:]
    private(set) var producedBytes = 0
    private(set) var sentBytes = 0

    var count: Int { values.count }

    subscript(task: TaskID) -> Token? { values[task]?.token }

    mutating func keep(_ token: Token, of task: TaskID, bytes: UInt32, isProduced: Bool) {
        forget(task)
        values[task] = Held(token: token, bytes: Int(bytes), isProduced: isProduced)
        if isProduced { producedBytes += Int(bytes) } else { sentBytes += Int(bytes) }
    }

    mutating func forget(_ task: TaskID) {
        guard let held = values.removeValue(forKey: task) else { return }
        if held.isProduced { producedBytes -= held.bytes } else { sentBytes -= held.bytes }
    }

    mutating func forget(_ session: SessionID) {
        for task in values.keys.filter({ $0.session == session }) { forget(task) }
    }

    mutating func removeAll() { self = HeldTokens() }
}

extension WorkerNode {
    /// Keeps the value of a report if there is space for it. The worker uses half of its space for values
    /// that it produces.
    func keepProduced(_ report: Report) -> Bool {
        guard report.status == .value, let token = report.value,
            report.valueBytes >= Limits.heldValueBytesMin,
            held.producedBytes + Int(report.valueBytes) <= world.setting.heldValuesBytesMax / 2
        else { return false }
        held.keep(token, of: report.attempt.task, bytes: report.valueBytes, isProduced: true)
        return true
    }

    /// Keeps a value that the scheduler has sent. The scheduler keeps account of the other half of the
    /// space.
    func keep(_ token: Token, of task: TaskID, bytes: UInt32) {
        held.keep(token, of: task, bytes: bytes, isProduced: false)
        if held.sentBytes > world.setting.heldValuesBytesMax / 2 {
            world.complain("worker \(index) is sent more values than it has room for", task)
        }
    }

    /// Replaces references with the values that the worker holds; nil if one is missing.
    func resolved(_ assignment: Assignment) -> Assignment? {
        var assignment = assignment
        for position in assignment.inputs.indices {
            guard let reference = assignment.inputs[position].reference else { continue }
            guard let token = held[reference] else {
                world.complain("a reference to the value of \(reference) stands for nothing", reference)
                return nil
            }
            assignment.inputs[position].value = token
            world.auditor.checkHeld(token, of: assignment.inputs[position].task)
        }
        return assignment
    }
}
