// Takes what workers and gossip say about the condition of workers, and tells the core which are paused.

import Logging
package import SchedulerCore
import TaskModel
import Wire

extension Limits {
    /// A worker that is short of memory and has done no work for so long takes one more task. Its tasks may
    /// be waiting for that one, at a queue or a barrier.
    static let stalledWorkerDelay = Interval.seconds(30)
    /// An executor that uses less in that time is waiting or polling.
    static let workingCpuSecondsMin = 3.0
}

struct WorkerWatch {
    /// Process tokens. They also apply to workers that join later.
    fileprivate var suspects: Set<UInt64> = []
    var output = LiveOutput()
    var outages = Outages()

    static func take(report fields: [Field], of worker: WorkerPeer, in loop: inout SchedulerLoop)
        throws(WireError)
    {
        guard let usage = try NodeUsage(fields) else { return }
        let isShort = fields["short_of_memory"]?.flag == true
        set(.shortOfMemory, to: isShort, of: worker, in: &loop)
        worker.usage = usage
        // A report covers a second.
        worker.quiet.cpuSeconds += usage.executors.map(\.cpu).max() ?? 0
        if !isShort || worker.quiet.cpuSeconds >= Limits.workingCpuSecondsMin {
            worker.quiet = (loop.now, 0)
        } else if loop.now - worker.quiet.since >= Limits.stalledWorkerDelay {
            worker.quiet = (loop.now, 0)
            loop.absorb(.pause(worker.handle, .stalled))
        }
    }

    static func applySuspicion(to worker: WorkerPeer, in loop: inout SchedulerLoop) {
        guard let token = worker.processToken else { return }
        set(.suspected, to: loop.watch.suspects.contains(token), of: worker, in: &loop)
    }

    static func set(
        _ reason: PauseReasons, to holds: Bool, of worker: WorkerPeer, in loop: inout SchedulerLoop
    ) {
        guard !worker.isDraining, loop.core.pauses(of: worker.handle).contains(reason) != holds else {
            return
        }
        loop.absorb(.pause(worker.handle, holds ? .began(reason) : .ended(reason)))
        let why = reason.texts.joined()
        loop.logger.log(
            level: holds ? .warning : .info, holds ? "worker paused: \(why)" : "worker no longer \(why)",
            metadata: loop.metadata(worker.about))
    }
}

extension PauseReasons {
    /// As in listings.
    package var texts: [String] {
        (contains(.shortOfMemory) ? ["short of memory"] : [])
            + (contains(.suspected) ? ["suspected by gossip"] : []) + (contains(.silent) ? ["silent"] : [])
    }

    /// For a task that `workers` could run. These are the reasons of the first paused one.
    func explanation(worker: String, paused: UInt32, workers: UInt32) -> String {
        var text =
            "waits for a worker: \(worker) is paused, because it is \(texts.joined(separator: " and "))"
        if workers > 1 { text += "; paused are \(paused) of the \(workers) workers that can run it" }
        if paused < workers { return text + ", and the others are busy" }
        return self == .shortOfMemory ? text + "; it runs one task at a time (see --memory-pause)" : text
    }
}

extension SchedulerControl {
    /// Pauses the workers with these process tokens, and resumes those that were suspected before.
    package func suspect(processTokens: Set<UInt64>) async throws(ControlError) {
        try await askAnyRole { loop in
            loop.watch.suspects = processTokens
            for worker in loop.peers.allWorkers() { WorkerWatch.applySuspicion(to: worker, in: &loop) }
            return .success(())
        }
    }
}
