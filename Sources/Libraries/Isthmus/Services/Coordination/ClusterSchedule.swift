public import FoundationEssentials
import TaskModel
import Wire

extension Client {
    /// Makes the cluster run a task at each tick. That goes on without this client, until the schedule is
    /// removed. It replaces any schedule of this name.
    ///
    ///     try await client.schedule(
    ///         "nightly", .cron("0 3 * * *", timeZone: "Europe/Berlin"), .python("reports:send"), "sales")
    ///
    /// - Parameters:
    ///   - arguments: as in `submit`, but without tasks.
    ///   - missed: what to do about ticks that passed while no scheduler was running.
    ///   - overlap: what to do at a tick while the task of an earlier one is unfinished.
    /// - Throws: `ServiceError` with the code `invalid` if the timing is wrong, and what `submit` throws.
    @discardableResult
    nonisolated(nonsending) public func schedule<each Argument: Encodable>(
        _ name: String, _ timing: ClusterSchedule.Timing, _ function: TaskFunction,
        _ arguments: repeat each Argument, keywords: [String: any Encodable & Sendable] = [:],
        missed: ClusterSchedule.Missed = .once, overlap: ClusterSchedule.Overlap = .allow,
        options: TaskOptions = TaskOptions()
    ) async throws -> ClusterSchedule {
        var encoder = CallEncoder(function)
        for argument in repeat each arguments { try encoder.append(argument) }
        let call = try await encoder.finishStored(keywords: keywords)
        let bytes = call.joined(after: try Envelope.ofSchedule(function, options))
        let job = try ServiceJob(function, options, call: EncodedValue(.neutral, bytes), of: lease.session)
        var settings = job.arguments.merging(timing.arguments) { $1 }
        settings["missed"] = .string(missed.rawValue)
        settings["overlap"] = .string(overlap.rawValue)
        let reply = try await ServiceEndpoint(self, "schedules", name).call("put", settings, job.values)
        if job.arguments["code"] != nil { lease.session.shipment.noteServed(name, by: "schedules") }
        return ClusterSchedule(name: name, next: Date(microseconds: try reply.decoded()), client: self)
    }

    /// All schedules of the cluster, sorted by name.
    public func schedules() async throws -> [ScheduleStatus] { try await schedules(named: nil) }

    /// The schedule with this name, which any client may have made; nil if there is none.
    public func getSchedule(_ name: String) async throws -> ClusterSchedule? {
        try await schedules(named: name).first.map {
            ClusterSchedule(name: name, next: $0.next, client: self)
        }
    }

    /// Removes a schedule. Returns whether it existed.
    @discardableResult
    public func unschedule(_ name: String) async throws -> Bool {
        try await ServiceEndpoint(self, "schedules", name).call("remove").decoded()
    }

    fileprivate func schedules(named name: String?) async throws -> [ScheduleStatus] {
        try await ServiceEndpoint(self, "schedules", name).call("list").decoded()
    }
}

/// A function that the cluster runs at certain times, once for each tick.
public struct ClusterSchedule: Sendable {
    /// When the ticks are.
    public struct Timing: Sendable {
        fileprivate let arguments: ServiceArguments

        /// At the times of a cron expression, in a time zone such as "Europe/Berlin".
        public static func cron(_ expression: String, timeZone: String = "UTC") -> Timing {
            Timing(arguments: ["cron": .string(expression), "timezone": .string(timeZone)])
        }

        /// At a fixed interval.
        public static func every(_ interval: Duration) -> Timing {
            Timing(arguments: ["every_us": interval.microsecondsArgument])
        }
    }

    /// What happens to ticks that passed while no scheduler was running.
    public enum Missed: String, Sendable, Decodable {
        /// One task runs for all of them.
        case once
        /// No task runs for them.
        case skip
        /// A task runs for each of them.
        case all
    }

    /// What happens at a tick while the task of an earlier one is unfinished.
    public enum Overlap: String, Sendable, Decodable {
        /// Another task starts.
        case allow
        /// No task runs for this tick.
        case skip
        /// Its task starts when the earlier one has ended.
        case wait
    }

    /// The name of the schedule.
    public let name: String
    /// The first tick after the schedule was made. `status` has the present one.
    public let next: Date
    fileprivate let client: Client

    /// The state of the schedule; nil if it was removed.
    public func status() async throws -> ScheduleStatus? { try await client.schedules(named: name).first }

    /// Removes the schedule. Returns whether it existed.
    @discardableResult
    public func remove() async throws -> Bool { try await client.unschedule(name) }

    /// Skips its ticks until ``resume()``, also if it is defined again. Returns false if it was paused.
    @discardableResult
    public func pause() async throws -> Bool { try await endpoint.call("pause").decoded() }

    /// Ends a pause. Returns false if there was none.
    @discardableResult
    public func resume() async throws -> Bool { try await endpoint.call("resume").decoded() }

    /// Starts a further run now, also during a pause, and returns the id of its task.
    ///
    /// - Throws: `ServiceError` if a run is unfinished, and `overlap` allows no other.
    @discardableResult
    public func runNow() async throws -> String { try await endpoint.call("run").decoded() }

    private var endpoint: ServiceEndpoint { ServiceEndpoint(client, "schedules", name) }
}

/// The settings of a schedule, and what it has done.
public struct ScheduleStatus: Sendable, Hashable, Decodable {
    /// The name of the schedule.
    public let name: String
    /// Its cron expression; nil if it has an interval.
    public let cron: String?
    /// The time zone of the expression.
    public let timeZone: String
    /// What happens to ticks that passed while no scheduler was running.
    public let missed: ClusterSchedule.Missed
    /// What happens at a tick while an earlier task is unfinished.
    public let overlap: ClusterSchedule.Overlap
    /// The name of the function.
    public let function: String
    /// The number of its unfinished tasks.
    public let running: Int
    /// The number of tasks that it has started.
    public let runs: Int
    /// The number of those that ended without a value.
    public let failures: Int
    /// The number of ticks without a task.
    public let skipped: Int
    /// The id of its last task, as `isthmus explain` takes it.
    public let lastTask: String?
    /// Why its last failed task has failed.
    public let lastError: String?
    /// Whether its ticks are skipped until it is resumed.
    public let isPaused: Bool
    private let everyMicroseconds: Int64?
    private let nextMicroseconds: Int64
    private let lastMicroseconds: Int64?

    /// Its interval; nil if it has a cron expression.
    public var every: Duration? { everyMicroseconds.map { .microseconds($0) } }
    /// The next tick.
    public var next: Date { Date(microseconds: nextMicroseconds) }
    /// The last tick; nil before the first one.
    public var last: Date? { lastMicroseconds.map { Date(microseconds: $0) } }

    private enum CodingKeys: String, CodingKey {
        case name, cron, missed, overlap, function, running, runs, failures, skipped
        case isPaused = "paused"
        case timeZone = "timezone"
        case lastTask = "last_task"
        case lastError = "last_error"
        case everyMicroseconds = "every_us"
        case nextMicroseconds = "next"
        case lastMicroseconds = "last"
    }
}
