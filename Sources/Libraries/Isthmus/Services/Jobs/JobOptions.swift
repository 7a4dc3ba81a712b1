public import FoundationEssentials
import TaskModel
import Wire

/// When a job runs, and which other jobs it excludes. `TaskOptions` says how each of its attempts runs.
public struct JobOptions: Sendable {
    /// The job starts no earlier than after this time.
    public var delay: Duration?
    /// The job starts no earlier than at this time, by the scheduler's clock. A time in the past means now.
    public var time: Date?
    /// Prevents duplicates: while a job with this key is unfinished, `enqueue` returns that job. All
    /// functions and clients share one set of keys.
    public var key: String?
    /// How long the key still prevents duplicates after the job has succeeded or failed. Cancelling or
    /// deleting the job frees the key at once. Nil: the key is free when the job ends.
    public var keepKey: Duration?
    /// Whether an unfinished job with the same key takes this call's function, arguments and task options. It
    /// keeps its due time. If it is running, it runs once more afterwards. This excludes `keepKey`.
    public var replaces: Bool
    /// Limits how often the attempts of all jobs with this rate start.
    public var rate: Rate?
    /// Limits how many of the jobs with this limit run at once.
    public var limit: Limit?
    /// How long the status and the result stay after the end. Nil: an hour, or two weeks if the job fails.
    public var keep: Duration?

    /// Makes options. Parameters that are omitted keep their defaults.
    public init(
        delay: Duration? = nil, at time: Date? = nil, key: String? = nil, keepKey: Duration? = nil,
        replaces: Bool = false, rate: Rate? = nil, limit: Limit? = nil,
        keep: Duration? = nil
    ) {
        self.delay = delay
        self.time = time
        self.key = key
        self.keepKey = keepKey
        self.replaces = replaces
        self.rate = rate
        self.limit = limit
        self.keep = keep
    }

    /// Those of the verb `enqueue`.
    func arguments() throws(ServiceError) -> ServiceArguments {
        guard key != nil || keepKey == nil && !replaces else {
            throw ServiceError(.invalid, "keepKey and replaces are rules for a key: give the job one")
        }
        var rules = rate?.arguments ?? [:]
        if let delay { rules["delay_us"] = delay.microsecondsArgument }
        if let keep { rules["keep_us"] = keep.microsecondsArgument }
        if let key { rules["key"] = .string(key) }
        if let keepKey { rules["key_hold_us"] = keepKey.microsecondsArgument }
        if replaces { rules["replace"] = .bool(true) }
        if let limit {
            rules["limit"] = .string(limit.name)
            rules["limit_count"] = NeutralValue(limit.count)
        }
        if let time {
            guard let exact = Int64(exactly: (time.timeIntervalSince1970 * 1e6).rounded(.up)) else {
                throw ServiceError(.invalid, "the time of a job is at most 100 years ahead")
            }
            rules["at"] = .int(exact)
        }
        return rules
    }
}

extension JobOptions {
    /// A limit on how many jobs start, in the whole cluster.
    public struct Rate: Sendable {
        fileprivate let arguments: ServiceArguments

        /// At most `count` attempts of the jobs with this name start within any `period`. The numbers of the
        /// job that was enqueued last apply to all.
        public init(_ name: String, _ count: Int, per period: Duration = .seconds(1)) {
            arguments = [
                "rate": .string(name), "rate_count": NeutralValue(count),
                "rate_period_us": period.microsecondsArgument,
            ]
        }
    }

    /// A limit on how many jobs run at once, in the whole cluster, such as one for each account.
    public struct Limit: Sendable {
        fileprivate let name: String
        fileprivate let count: Int

        /// At most `count` of the jobs with this name run at once. The others take no slot while they wait.
        /// They start in the order in which they became due, and a job that waits for a retry lets them pass.
        public init(_ name: String, _ count: Int = 1) {
            self.name = name
            self.count = count
        }
    }
}
