// Frees devices (GPUs) before an attempt uses them.
//
// Libraries such as JAX and PyTorch keep a device's memory until their process ends. So a process *holds* the
// share of its devices that its last attempt had, also while it is idle. The scheduler only counts attempts.
// If the shares of other processes leave no room for an attempt, idle ones among them are retired, and the
// attempt waits until they have ended.

import TaskModel

extension WorkerStateMachine {
    /// Whether the process is alive and has had an attempt with devices.
    package func holdsDevices(_ executor: ExecutorIndex) -> Bool { heldDevices(of: executor.int) != 0 }

    private func heldDevices(of place: Int) -> UInt64 {
        switch executors[place].phase {
        case .ready, .killed: executors[place].affinity?.devices ?? 0
        case .absent, .starting, .dead: 0
        }
    }

    /// Retires the idle processes that leave the attempt no room on its devices.
    ///
    /// - Parameter chosen: the executor that is to run the attempt, if there is one.
    /// - Returns: false if the attempt has to wait for the end of a process.
    mutating func freeDevices(
        for attempt: AttemptRow, in chosen: ExecutorIndex?, into actions: inout [Action]
    ) -> Bool {
        let devices = attempts[attempt].affinity.devices
        if devices == 0 { return true }
        let holders = executors.indices.filter { heldDevices(of: $0) & devices != 0 && $0 != chosen?.int }
        let room = Int(AttemptOrder.wholeDevice) - Int(attempts[attempt].deviceShare)
        let held = holders.reduce(0) { $0 + Int(executors[$1].deviceShare) }
        if held <= room { return true }
        var staying = holders.reduce(0) { $0 + (executors[$1].isReady ? Int(executors[$1].deviceShare) : 0) }
        for place in holders where staying > room && executors[place].isReady && executors[place].busy == 0 {
            staying -= Int(executors[place].deviceShare)
            retire(ExecutorIndex(place), into: &actions)
        }
        return staying == held
    }
}
