// Reads the results of a batch for `isthmus results`. It attaches a task to each of the batch's tasks. Those
// whose originals have ended end at once, and the others are listed as unfinished. Pickled values go through
// Python tasks, which have a deadline because the batch itself may occupy all slots.

internal import Inspection
internal import Isthmus
internal import TaskModel

/// One task of a batch.
struct ResultReport {
    let task: String
    var status = "unfinished"
    var value: DynamicValue?
    /// What Python shows for a value that has no neutral form.
    var repr: String?
    var pickledBytes: Int?
    var error: String?
    /// The error in one line, or why there is no value to show.
    var note = ""

    var summary: String {
        if let text = value?.description ?? repr { return text }
        return pickledBytes.map { "(a pickle of \(Pretty.bytes(UInt64($0))))" } ?? note
    }

    var json: JSONObject {
        [
            "task": task, "status": status, "value": value, "repr": repr, "pickled_bytes": pickledBytes,
            "error": error,
        ]
    }
}

struct ResultReader {
    let client: Client
    /// Whether to wait for unfinished tasks.
    let waits: Bool
    let fetchesLargeValues: Bool

    private typealias Attached = RemoteTask<DynamicValue>

    /// How long the outcomes that exist may take to arrive, counted from the last one that did.
    private static let arrivalPatience = Duration.seconds(10)
    private static let arrivalPoll = Duration.milliseconds(5)
    /// The deadline of conversions: enough to import a module, and a generous time for each value.
    private static let conversionTime = Duration.seconds(3)
    private static let conversionTimeEach = Duration.milliseconds(2)
    /// The same for a user who is willing to wait.
    private static let conversionTimeWaiting = Duration.seconds(60)

    /// - Parameter finished: how many tasks of these sessions have ended.
    func results(of sessions: [BatchSession], finished: Int) async throws -> [ResultReport] {
        let originals = sessions.flatMap(\.kept)
        var tasks: [Attached] = []
        for original in originals { tasks.append(try await client.attach(to: original)) }
        try await client.flush()
        if !waits { try await awaitArrival(of: finished, among: tasks) }
        var reports: [ResultReport] = []
        for (original, task) in zip(originals, tasks) {
            var report = ResultReport(task: original.description)
            if waits || task.isDone { try await read(task, into: &report) }
            reports.append(report)
        }
        try await convertPickles(of: tasks, in: &reports)
        return reports
    }

    private func awaitArrival(of count: Int, among tasks: [Attached]) async throws {
        var (arrived, since) = (0, ContinuousClock.now)
        while ContinuousClock.now < since + Self.arrivalPatience {
            let done = tasks.count(where: \.isDone)
            if done >= count { return }
            if done > arrived { (arrived, since) = (done, .now) }
            try await Task.sleep(for: Self.arrivalPoll)
        }
    }

    private func read(_ task: Attached, into report: inout ResultReport) async throws {
        let outcome = try await task.outcome
        report.status = outcome.status == .timedOut ? "timed_out" : outcome.status.rawValue
        if let error = outcome.error {
            report.error = error.description
            report.note =
                switch error {
                case .python(let exception): "\(exception.type): \(exception.message)"
                case .swift(let failure): "\(failure.type): \(failure.message)"
                case .commandFailed(let failure): "\(failure.report.type): \(failure.report.message)"
                default: outcome.detail
                }
            return
        }
        guard fetchesLargeValues || !task.isValueLeft else {
            report.note = "(a large value; --json prints it)"
            return
        }
        await task.fetch()
        report.pickledBytes = task.pickledBytes
        guard report.pickledBytes == nil else { return }
        do {
            report.value = try await task.value
        } catch IsthmusError.resultNotDecodable(let failure) {
            (report.error, report.note) = (failure.detail, failure.detail)
        }
    }

    /// A value that cannot be converted keeps its size as all that is shown.
    private func convertPickles(of tasks: [Attached], in reports: inout [ResultReport]) async throws {
        let pickled = reports.indices.filter { reports[$0].pickledBytes != nil }
        // Each worker has a store, and so has the scheduler.
        guard !pickled.isEmpty, try await client.memory().count > 1 else { return }
        var unconverted: [Int] = []
        for (index, conversion) in try await submit(.conversion, for: pickled, of: tasks) {
            let outcome = try await conversion.outcome
            if outcome.status == .value { reports[index].value = try await conversion.value }
            if outcome.status == .exception { unconverted.append(index) }
        }
        for (index, shown) in try await submit(.python("builtins:repr"), for: unconverted, of: tasks) {
            if try await shown.outcome.status == .value { reports[index].repr = try await shown.value.string }
        }
    }

    private func submit(
        _ function: TaskFunction, for indices: [Int], of tasks: [Attached]
    ) async throws -> [(Int, Attached)] {
        let time = waits ? Self.conversionTimeWaiting : Self.conversionTime
        let view = client.options(
            .init(deadline: time + Self.conversionTimeEach * indices.count, priority: 10))
        var submitted: [(Int, Attached)] = []
        for index in indices { submitted.append((index, try await view.submit(function, tasks[index]))) }
        return submitted
    }
}
