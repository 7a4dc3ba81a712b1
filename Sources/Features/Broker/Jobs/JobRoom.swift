// Finished jobs give way to new work. Their memory counts as spare, so the services take more than
// `--broker-memory` for a moment, and this then drops the oldest. Failed jobs go last, and only after the
// alert has stood for a while. A function or a client that takes most of the memory loses its own jobs first.

import Services
import TaskModel
import Wire

extension Limits {
    /// The built-in alert `broker_nearly_full` has the same threshold.
    static let crowdedPercent = 80
    static let failedJobsGrace: Microseconds = 30_000_000
    /// Meanwhile, the services may exceed their limit by this part of it.
    static let failedJobsOvershootShare = 4
}

final class JobRoom {
    private let state: JobState
    private var crowdedSince: Microseconds?
    private var mayDropFailed = false
    private var overshoot = 0
    private(set) var wakeUp = Microseconds.max
    /// By this leader.
    private(set) var dropped: [EnqueuedJob.State: Int] = [:]

    init(_ state: JobState) { self.state = state }

    var spareBytes: Int {
        let (finished, failed) = (state.accounts.finishedBytes, state.accounts.failedBytes)
        return mayDropFailed ? finished : finished - failed + min(failed, overshoot)
    }

    /// Drops or passes over one job if that is necessary and allowed, and returns whether it has.
    func dropOne(for service: Jobs, _ host: ServiceHost) -> Bool {
        (wakeUp, overshoot) = (.max, host.bytesMax / Limits.failedJobsOvershootShare)
        guard let job = (state.finished.first as? EnqueuedJob.Finished)?.job,
            host.bytes > host.bytesMax / 100 * Limits.crowdedPercent
        else {
            (crowdedSince, mayDropFailed) = (nil, false)
            return false
        }
        let since = min(crowdedSince ?? .max, host.now)
        if crowdedSince == nil { warn("the oldest finished jobs are dropped when it is full", host) }
        (crowdedSince, mayDropFailed) = (since, host.now >= since + Limits.failedJobsGrace)
        if !mayDropFailed { wakeUp = since + Limits.failedJobsGrace }
        guard host.bytes > host.bytesMax, job.counted != .failed || mayDropFailed else { return false }
        wakeUp = 0
        if passOver(job) { return true }
        warn("\(job.counted.rawValue) jobs are dropped before their time", host)
        dropped[job.counted, default: 0] += 1
        // Its definition must not wait for further jobs, or another job would be dropped in its place.
        if let definition = job.definition, definition.users == 1 { definition.idleSince = 0 }
        service.expire(job, host)
        return true
    }

    /// Moves a job behind the others of its kind if somebody else fills the memory.
    private func passOver(_ job: EnqueuedJob) -> Bool {
        let hasFailed = job.counted == .failed
        let shares = hasFailed ? state.accounts.failedShares : state.accounts.doneShares
        guard shares.spares(job), let place = job.finished else { return false }
        state.finished.put(place, at: shares.latestEnd + 1 + (hasFailed ? Limits.messageDelayMax : 0))
        return true
    }

    private func warn(_ what: String, _ host: ServiceHost) {
        host.warn(
            what,
            "the services keep \(host.bytes) of the \(host.bytesMax) bytes of --broker-memory, and \(what). "
                + "Retry or delete jobs (`isthmus jobs`), give them a shorter `keep`, or raise the limit")
    }
}
