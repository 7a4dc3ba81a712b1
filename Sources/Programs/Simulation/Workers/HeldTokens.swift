import TaskModel
import WorkerServer

extension WorkerNode {
    /// Keeps a value that the scheduler has sent. The scheduler keeps account of the other half of the
    /// space.
    func keep(_ token: Token, of task: TaskID, bytes: UInt32) {
        held.keep(sent: token, of: task, bytes: Int(bytes))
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
