internal import Inspection
package import MonitorState
internal import SchedulerServer
internal import TaskModel

extension Limits {
    /// Columns times lanes. With many lanes, bars get wider, so that a page gets no more of them.
    static let streamCellsMax = 10_000
}

package struct StreamReport: Codable, Sendable {
    /// The bars of a lane as columns, which take a third of the bytes and the time of objects.
    package struct Lane: Codable, Sendable {
        /// Counted from the report's `startUs`.
        package let startUs: [Microseconds]
        package let lengthUs, busyUs: [Microseconds]
        package let count, failed, function: [Int]
        package let task: [String]
        /// So many bars at the end have not ended.
        package let running: Int

        init(_ ended: [StreamBar], running: [StreamBar], origin: Microseconds) {
            let bars = ended + running
            (startUs, lengthUs) = (bars.map { $0.start - origin }, bars.map { $0.end - $0.start })
            (busyUs, count, failed) = (bars.map(\.busy), bars.map(\.count), bars.map(\.failed))
            (function, task, self.running) = (
                bars.map(\.function), bars.map(\.task.description), running.count
            )
        }
    }

    package struct Worker: Codable, Sendable {
        package let id, name: String
        package let slots: Int
        package let lanes: [Lane]
    }

    package let startUs, endUs: Microseconds
    /// By their numbers.
    package let functions: [String]
    package let workers: [Worker]
}

extension ClusterMonitor {
    func stream(_ arguments: ViewArguments) async throws -> StreamReport {
        let span = try arguments.span(or: 60)
        let columns = try arguments.number("columns", in: 0...10_000, or: 500)
        try await takeNews()
        let connected = Set(try await sample().workers.map(\.session))
        let now = clock.now
        let end = Int64(try arguments.number("end_us", in: 0...Int.max / 2, or: Int(now)))
        let shown = ledger.stream.workers.filter { [nil, $0.key.description].contains(arguments["worker"]) }
        let slots = shown.reduce(0) { $0 + (connected.contains($1.key) ? $1.value.slots : 1) }
        let resolution =
            columns == 0 ? 0 : span / Int64(min(columns, Limits.streamCellsMax / (slots + 1) + 1))
        let running = Dictionary(grouping: ledger.running, by: \.attempt.worker)
        let workers = shown.compactMap { id, worker -> StreamReport.Worker? in
            let open = (running[id] ?? []).map {
                StreamBar(
                    $0.attempt.task, function: $1.number, end: now, ran: now - clock[$0.since],
                    hasFailed: false)
            }
            let lanes = worker.bars(in: end - span...end, resolution: resolution, running: open).map {
                StreamReport.Lane($0.ended, running: $0.running, origin: end - span)
            }
            guard connected.contains(id) || lanes.contains(where: { !$0.task.isEmpty }) else { return nil }
            return StreamReport.Worker(
                id: id.description, name: worker.name, slots: worker.slots, lanes: lanes)
        }
        return StreamReport(
            startUs: end - span, endUs: end, functions: ledger.accounts.map(\.name),
            workers: workers.sorted { ($0.name, $0.id) < ($1.name, $1.id) })
    }
}
