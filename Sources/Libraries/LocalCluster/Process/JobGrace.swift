// A program that ends in good order first writes a line to the standard input of its embedded cluster: the
// milliseconds that running jobs may take. The answer is a line on standard output, which says what is left,
// and is empty if nothing is. The program ends the cluster by closing the input, which it may do at any time.
//
// With --hold-jobs, no job starts until the program has written the line `start`, which has no answer.
// Neither has the line `errors N`, which says that the descriptor N is the program's standard error.

internal import Posix
internal import SchedulerServer
internal import Services
internal import TaskModel

extension Limits {
    /// How often a cluster that is about to stop counts its running jobs.
    fileprivate static let runningJobsCheckInterval = Duration.milliseconds(5)
    /// How long even a grace of zero waits, so that jobs which have not begun are taken back from workers.
    fileprivate static let jobGraceMin = Interval.milliseconds(50)
}

struct JobGrace: Sendable {
    let control: SchedulerControl
    let stateFolder: String?
    private let lossWarning = LossWarning()

    init(control: SchedulerControl, stateFolder: String?) {
        self.control = control
        self.stateFolder = stateFolder
    }

    func take(_ request: Substring) {
        let words = request.split(separator: " ")
        guard words.first == "errors" else {
            Task { await answer(String(request)) }
            return
        }
        if let number = words.last.flatMap({ Int32($0) }), number > 2 { lossWarning.direct(to: number) }
    }

    /// For a cluster that stops before its program has learned what is left.
    func warnOfLoss(then proceed: @escaping @Sendable () -> Void) {
        let text: @Sendable () async -> String? = {
            guard let jobs = try? await control.prepareToStop(startsSteps: true),
                let left = unfinished(jobs, thoseRunning: "running")
            else { return nil }
            return "the embedded cluster is stopped without a shutdown grace, and has \(left). What it does "
                + "not finish now is lost. Give the client a state folder, or close it when SIGTERM arrives"
        }
        lossWarning.write(text, then: proceed)
    }

    private func answer(_ request: String) async {
        // This fails only if the scheduler has stopped.
        if request == "start" { return (try? await control.releaseJobs()) ?? () }
        let grace = Interval.milliseconds(Int64(UInt32(request) ?? 0))
        let deadline = MonotonicClock.now + max(grace, Limits.jobGraceMin)
        // A job that is kept goes on at its next step later, which is better than to interrupt that step.
        let stepsEnd = MonotonicClock.now + Interval(nanoseconds: grace.nanoseconds / 2)
        var startsSteps: Bool { stateFolder == nil || MonotonicClock.now < stepsEnd }
        var jobs = JobsAtStop()
        do {
            jobs = try await control.prepareToStop(startsSteps: startsSteps)
            while jobs.running > 0, MonotonicClock.now < deadline {
                try await Task.sleep(for: Limits.runningJobsCheckInterval)
                jobs = try await control.prepareToStop(startsSteps: startsSteps)
            }
        } catch {
            // The scheduler has stopped meanwhile, so the last count stands.
        }
        StandardStream.output.write(report(on: jobs).escapingControls(keepsLines: false) + "\n")
        lossWarning.drop()
    }

    private func unfinished(_ jobs: JobsAtStop, thoseRunning: String) -> String? {
        var left: [String] = []
        if jobs.running + jobs.waiting > 0 {
            left.append("unfinished jobs: \(jobs.running) \(thoseRunning), \(jobs.waiting) waiting")
        }
        if jobs.messages > 0 { left.append("unfinished messages of served queues: \(jobs.messages)") }
        return left.isEmpty ? nil : left.joined(separator: ", and ")
    }

    private func report(on jobs: JobsAtStop) -> String {
        guard let left = unfinished(jobs, thoseRunning: "interrupted after the shutdown grace") else {
            return ""
        }
        let fate =
            stateFolder.map { "They are kept in \($0) for the next start" }
            ?? "They are lost, because the cluster has no state folder"
        return "the embedded cluster ends with \(left). \(fate)"
    }
}
