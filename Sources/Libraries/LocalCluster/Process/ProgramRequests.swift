// What a program writes to the standard input of its embedded cluster, one word in a line:
//
//     all       wait for all accepted work that can end; see `AcceptedWork.swift`
//     running   start no further job, and wait for those that are running
//     none      start no further job, and only take back those that have not begun
//     start     end the effect of --hold-jobs
//
// The first three are answered with a line on standard output. That of `all` says what cannot end, and is
// empty if nothing is left. The program ends the cluster by closing the input, which it may do at any time.

internal import Posix
internal import SchedulerServer
internal import TaskModel

extension Limits {
    /// How often a cluster that is closed looks at its work. A look may visit each job.
    fileprivate static let closingLookInterval = Duration.milliseconds(20)
    /// How long it takes at most to get jobs back from a worker that has not begun them.
    fileprivate static let jobRecallTime = Interval.milliseconds(50)
}

struct ProgramRequests: Sendable {
    let control: SchedulerControl

    func take(_ request: String) {
        // A request fails only if the scheduler has stopped, and then this process ends too.
        Task { try? await answer(request) }
    }

    private func answer(_ request: String) async throws {
        if request == "start" { return try await control.releaseJobs() }
        var report = ""
        if request == "all" {
            report = try await finishAll()
        } else {
            let deadline = request == "none" ? MonotonicClock.now + Limits.jobRecallTime : .distantFuture
            while try await control.prepareToStop(), MonotonicClock.now < deadline {
                try await Task.sleep(for: Limits.closingLookInterval)
            }
        }
        StandardStream.output.write(report.escapingControls(keepsLines: false) + "\n")
    }

    private func finishAll() async throws -> String {
        while true {
            if let left = try await control.unfinishedWork() {
                if left.isEmpty { return "" }
                return "the embedded cluster has no state folder, and was closed with work that cannot end "
                    + "because it is paused, has no worker, or waits for a minute or longer: "
                    + "\(left.joined(separator: ", and ").prefix(1_000)). That work is lost. Wait for it or "
                    + "cancel it before you close the client, keep it with a folder as the client's `state`, "
                    + "or accept the loss with the state \":memory:\""
            }
            try await Task.sleep(for: Limits.closingLookInterval)
        }
    }
}
