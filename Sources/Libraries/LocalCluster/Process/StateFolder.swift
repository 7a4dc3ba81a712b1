// The state folder of an embedded cluster has three locks:
//
//     program.lock   held by the program, so that a second one is refused at once
//     cluster.lock   held by the process of its cluster, which outlives a killed program for a moment
//     the folder     held by the journal, also by that of `isthmus up --state`

internal import Posix
internal import Synchronization
internal import TaskModel
internal import WorkerServer

extension Limits {
    /// How often a lock of the state folder is tried.
    fileprivate static let stateLockDelay = Duration.milliseconds(5)
    /// A killed process does not release all its locks at the same moment.
    fileprivate static let lockReleaseTime = Interval.milliseconds(200)
    /// What a cluster may take beyond the time after which it ends by force.
    fileprivate static let clusterEndOvertime = Interval.seconds(10)
}

enum StateFolder {
    /// It is kept until the process ends, which is after its executors have.
    private static let clusterLock = Mutex<FileLock?>(nil)

    /// Waits until the cluster of an earlier program has ended, so that no job runs in both.
    static func claim(_ path: String) async throws {
        do {
            let folder = try Folder(path: path)
            let patience = OrderlyEnd.patience + Limits.forcedStopTimeout + Limits.clusterEndOvertime
            let isClaimed = try await succeeds(within: patience) {
                let lock = try FileLock(path: path + "/cluster.lock")
                clusterLock.withLock { $0 = lock }
                return lock != nil
            }
            guard isClaimed, try await succeeds(within: Limits.lockReleaseTime, folder.tryLock) else {
                // Only the message depends on this file.
                let digits = (try? folder.open("pid").read(16, at: 0)) ?? []
                let holder = Int32(String(decoding: digits, as: UTF8.self)).map { " (process \($0))" }
                throw CommandFailure(
                    "the state folder \(path) is in use by another cluster\(holder ?? ""): stop it, connect "
                        + "to its address, or choose another folder. On Kubernetes, give the Deployment one "
                        + "replica and the strategy Recreate")
            }
            folder.unlock()
        } catch let error as PosixError {
            throw CommandFailure("cannot use the state folder: \(error)")
        }
    }

    private static func succeeds(within time: Interval, _ attempt: () throws -> Bool) async throws -> Bool {
        let deadline = MonotonicClock.now + time
        while try !attempt() {
            if MonotonicClock.now >= deadline { return false }
            try await Task.sleep(for: Limits.stateLockDelay)
        }
        return true
    }
}
