import TaskModel
package import Wire

/// How to run a task. Options that are not set have the cluster's defaults.
public struct TaskOptions: Hashable, Sendable {
    /// How long one attempt may run. After that, the task is stopped and fails with
    /// `IsthmusError.timedOut`.
    public var timeout: Duration?
    /// The time from submission to outcome, including waiting and all attempts. After that, the task is
    /// stopped or never started, and fails with `IsthmusError.deadlineExceeded`.
    public var deadline: Duration?
    /// How long a stopped task may clean up before its executor is killed. Nil: 1 s. A call of an actor then
    /// has 60 s, but its caller does not wait for that.
    public var grace: Duration?
    /// Whether, when and how often the task runs again after its function raised or threw.
    public var retries: Retries
    /// Whether the task may be started more than once. If false, a task that may have started is not run
    /// again; it ends as `lost` instead.
    public var isIdempotent: Bool
    /// From -10 to 10; larger values run earlier. The default is 0. Tasks that have waited for long gain
    /// priority, so that none starves.
    public var priority: Int
    /// What the task occupies on its worker while it runs.
    public var resources: Resources
    /// Which workers may run it, and which are preferred.
    public var placement: Placement
    /// A name for listings. Use few different names: each one makes a separate set of options, which the
    /// scheduler keeps.
    public var name: String?
    /// How the value is encoded.
    public var result: ResultCodec
    /// Which kinds of Python functions are accepted.
    public var mode: Mode
    /// From 1 to 8: how many stores hold a copy of a value of more than 1 MiB before the task ends. Nil: the
    /// cluster's default.
    public var replicas: Int?
    /// From 1 to 65536: how many of these tasks run at once in one executor, which takes one slot. A Swift
    /// function runs in Swift tasks, and a Python function as `mode` says. `resources` are then those of
    /// each executor. Nil: one.
    ///
    /// Tasks share an executor if they have the same resources, labels, `mode`, `concurrency`, priority and
    /// idempotence, and either all or none of them have a time limit.
    public var concurrency: Int?
    /// The value is only used by other tasks, and is not sent to this client.
    var isQuiet = false
    /// Nil for a task that has nothing to do with an actor.
    var role: ActorRole?
    /// The task yields items, so it ends only if they are read.
    var isStream = false
    /// The task is a Python interpreter, or one of its calls.
    var isOfInterpreter = false
    /// The task only shows a pool that its actor is ready.
    var isProbe = false
    /// For an actor: whether a call that waits for a value holds up the later ones.
    var keepsOrder = true
    /// For an actor that keeps its code through restarts: the `ShippedCode.restart` of that code.
    var actorCode: Int?

    /// Makes options. Parameters that are omitted keep their defaults.
    public init(
        timeout: Duration? = nil, deadline: Duration? = nil, grace: Duration? = nil, retries: Retries = 0,
        isIdempotent: Bool = true, priority: Int = 0, resources: Resources = Resources(),
        placement: Placement = Placement(), name: String? = nil, result: ResultCodec = .neutral,
        mode: Mode = .process, replicas: Int? = nil, concurrency: Int? = nil
    ) {
        self.timeout = timeout
        self.deadline = deadline
        self.grace = grace
        self.retries = retries
        self.isIdempotent = isIdempotent
        self.priority = priority
        self.resources = resources
        self.placement = placement
        self.name = name
        self.result = result
        self.mode = mode
        self.replicas = replicas
        self.concurrency = concurrency
    }

    /// Whether the tasks run side by side in an executor that the scheduler keeps for them.
    var isConcurrent: Bool { role == nil && concurrency ?? 1 > 1 }

    /// The options as they are sent to the scheduler.
    package var fields: [Field] {
        var fields = [Field("result", .string(result.rawValue), matters: true)]
        func add(_ name: String, _ duration: Duration?) {
            guard let duration else { return }
            fields.append(Field(name, .unsigned(duration.wireMilliseconds), matters: true))
        }
        add("timeout_ms", timeout)
        add("deadline_ms", deadline)
        add("grace_ms", grace)
        if retries.count > 0 {
            fields.append(Field("retries", .unsigned(UInt64(retries.count)), matters: true))
            add("backoff_ms", retries.backoff)
            add("backoff_max_ms", retries.maxBackoff)
            if !retries.only.isEmpty {
                fields.append(Field("retry_on", .string(retries.classes), matters: true))
            }
        }
        if !isIdempotent { fields.append(Field("idempotent", .flag(false), matters: true)) }
        if priority != 0 { fields.append(Field("priority", .signed(Int64(priority)), matters: true)) }
        if let replicas {
            fields.append(Field("replicas", .unsigned(UInt64(clamping: replicas)), matters: true))
        }
        if let name { fields.append(Field("name", .string(name))) }
        if mode != .process || isConcurrent {
            fields.append(Field("mode", .string(mode == .thread ? "thread" : mode.rawValue), matters: true))
        }
        if isQuiet { fields.append(Field("quiet", .flag(true))) }
        return fields + sharingFields + resources.fields + placement.fields
    }

    private var sharingFields: [Field] {
        var fields: [Field] = []
        if let concurrency, concurrency > 1 {
            fields.append(Field("concurrency", .unsigned(UInt64(concurrency)), matters: true))
        }
        switch role {
        case .host(let name, let restarts, let about):
            fields.append(Field("actor", .string(name), matters: true))
            fields.append(Field("restarts", .unsigned(UInt64(restarts)), matters: true))
            fields.append(Field("actor_about", .string(about), matters: true))
            if isOfInterpreter { fields.append(Field("actor_yields", .flag(true), matters: true)) }
            if !keepsOrder { fields.append(Field("actor_unordered", .flag(true), matters: true)) }
            if let actorCode { fields.append(Field("actor_code", .unsigned(UInt64(actorCode)))) }
        case .call(let actor): fields.append(Field("actor_call", .string(actor), matters: true))
        case nil: break
        }
        return fields
    }
}

extension TaskOptions {
    /// The encoding of a task's value.
    public enum ResultCodec: String, Sendable {
        /// Readable in both languages, and unchanged between Python tasks. This is the default.
        case neutral
        /// The bytes of a result that is `bytes`, `bytearray` or `memoryview`, without any encoding. Read
        /// them as `Data` or `[UInt8]`.
        case raw
        /// Python's pickle, for anything that Python can pickle. Other Python tasks can use such a value;
        /// Swift cannot read it.
        case pickle
    }

    /// How a Python function is run.
    public enum Mode: String, Sendable {
        /// One task at a time per executor process. Coroutine functions are run to completion.
        case process
        /// Only coroutine functions are accepted. With `concurrency`, they share one event loop.
        case asyncio

        /// With `concurrency`, each task runs in a thread. It is another name for `process`, the default.
        public static let thread = Mode.process
    }

    /// Retries after the function raised or threw. An integer literal sets only their number:
    /// `TaskOptions(retries: 3)` retries up to three times, without delay.
    public struct Retries: Hashable, Sendable, ExpressibleByIntegerLiteral {
        /// The maximum number of retries.
        public var count: Int { didSet { lacksCount = false } }
        /// The delay before the first retry. It doubles with each further retry, and part of it is random,
        /// so that tasks that failed together do not retry together. Nil: no delay.
        public var backoff: Duration?
        /// The longest delay. Nil: the cluster's limit.
        public var maxBackoff: Duration?
        /// Retry only after these exceptions and their subclasses. They are named as in a traceback:
        /// `ValueError`, `requests.exceptions.Timeout`; a Swift error by its type. Empty: after any exception
        /// of the function. A timeout is retried only if this has `TaskTimeout`, `TimeoutError` or
        /// `Exception`. Likewise, `ExecutorCrashed` adds retries to the two repetitions after a crash.
        public var only: [String] { didSet { lacksCount = count == 0 && !only.isEmpty } }
        /// Whether `only` was set and `count` was not. A count of 0 that is given turns retries off.
        private(set) var lacksCount = false

        /// Makes a retry policy. Parameters that are omitted keep their defaults.
        public init(_ count: Int, backoff: Duration? = nil, maxBackoff: Duration? = nil, only: [String] = [])
        {
            self.count = count
            self.backoff = backoff
            self.maxBackoff = maxBackoff
            self.only = only
        }

        /// The class names as executors report them, without the module for built-in classes and those of
        /// `__main__`.
        fileprivate var classes: String {
            only.map { name in
                for prefix in ["__main__.", "builtins."] where name.hasPrefix(prefix) {
                    return String(name.dropFirst(prefix.count))
                }
                return name
            }.joined(separator: "\n")
        }

        /// Up to this many retries, without delay.
        public init(integerLiteral count: Int) { self.init(count) }
    }

    /// What a task occupies on its worker while it runs.
    public struct Resources: Hashable, Sendable {
        /// CPU cores; fractions are allowed. Nil: one core.
        public var cpu: Double?
        /// Bytes of memory that are reserved for the task on its worker.
        public var memoryBytes: Int?
        /// A whole number of GPUs, or less than 1 for a share of one. `CUDA_VISIBLE_DEVICES` in the task's
        /// environment names the assigned GPUs.
        public var gpu: Double
        /// Amounts of custom resources, which workers offer with `isthmus worker --resource NAME=AMOUNT`.
        public var others: [String: Double]

        /// Makes a request for resources. Those that are omitted are not requested, except for one core.
        public init(
            cpu: Double? = nil, memoryBytes: Int? = nil, gpu: Double = 0, others: [String: Double] = [:]
        ) {
            self.cpu = cpu
            self.memoryBytes = memoryBytes
            self.gpu = gpu
            self.others = others
        }

        fileprivate var fields: [Field] {
            var fields: [Field] = []
            func add(_ name: String, _ amount: UInt64) {
                fields.append(Field("resource." + name, .unsigned(amount), matters: true))
            }
            if let cpu { add("cpu", Self.thousandths(cpu)) }
            if let memoryBytes { add("memory", UInt64(max(0, memoryBytes))) }
            if gpu != 0 { add("gpu", Self.thousandths(gpu)) }
            for (name, amount) in others.sorted(by: { $0.key < $1.key }) {
                add(name, Self.thousandths(amount))
            }
            return fields
        }
    }

    /// Which workers may run a task, by the labels with which they were started
    /// (`isthmus worker --label KEY=VALUE`).
    public struct Placement: Hashable, Sendable {
        /// The worker must have all of these labels.
        public var affinity: [String: String]
        /// The worker must have none of these labels.
        public var antiAffinity: [String: String]
        /// Prefer workers that run few tasks of the same function.
        public var spread: Bool
        /// The engine that runs the task: "dask", "ray", "celery" or another one that has joined the
        /// cluster, or "native" for the cluster's own workers. Nil: the cluster chooses. Swift functions run
        /// only on its own workers. The cluster assumes that it has all slots of an engine, so tasks may wait
        /// there behind those of the engine's other users.
        public var backend: String?
        /// What kind of work the function does. It helps the cluster to choose a backend until the function
        /// has been measured.
        public var kind: Kind?
        /// Whether the task may run elsewhere if its `backend` is unavailable. If not, it ends as `refused`.
        public var fallback: Bool
        /// Options of the engine that `backend` names, as a JSON object: `{"queue": "slow"}` for Celery, or
        /// `{"runtime_env": {…}}` for Ray. Such a task never runs elsewhere. See docs/reference/engines.md.
        public var backendOptions: String?
        /// Makes the task, actor, interpreter or command a driver of "ray", "dask" or "celery": its own calls
        /// of that library reach the engine that the cluster knows. See docs/guides/engines.md.
        public var drives: String?

        /// Makes a placement. Parameters that are omitted place no restriction.
        public init(
            affinity: [String: String] = [:], antiAffinity: [String: String] = [:], spread: Bool = false,
            backend: String? = nil, kind: Kind? = nil, fallback: Bool = true, backendOptions: String? = nil
        ) {
            self.affinity = affinity
            self.antiAffinity = antiAffinity
            self.spread = spread
            self.backend = backend
            self.kind = kind
            self.fallback = fallback
            self.backendOptions = backendOptions
        }

        /// Makes the placement of a driver of "ray", "dask" or "celery".
        public init(drives: String) {
            self.init()
            self.drives = drives
        }

        /// What kind of work a function does.
        public enum Kind: String, Sendable {
            case cpu, io, dataframe, ml, background, latency, gpu
        }

        fileprivate var fields: [Field] {
            var fields: [Field] = []
            func add(_ name: String, _ labels: [String: String]) {
                guard !labels.isEmpty else { return }
                let lines = labels.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
                fields.append(Field(name, .string(lines.joined(separator: "\n")), matters: true))
            }
            add("affinity", affinity)
            add("anti_affinity", antiAffinity)
            if spread { fields.append(Field("spread", .flag(true), matters: true)) }
            if let backend { fields.append(Field("backend", .string(backend), matters: true)) }
            if let drives { fields.append(Field("drives", .string(drives), matters: true)) }
            if let kind { fields.append(Field("kind", .string(kind.rawValue), matters: true)) }
            if let backendOptions {
                fields.append(Field("backend_options", .string(backendOptions), matters: true))
            }
            if !fallback { fields.append(Field("fallback", .flag(false), matters: true)) }
            return fields
        }
    }
}

extension Duration {
    /// Whole milliseconds, rounded up and at least 1, because 0 means "none" on the wire.
    fileprivate var wireMilliseconds: UInt64 {
        let (seconds, attoseconds) = components
        guard seconds >= 0 else { return 1 }
        let milliseconds = UInt64(clamping: seconds).multipliedReportingOverflow(by: 1_000)
        guard !milliseconds.overflow else { return UInt64(UInt32.max) }
        let rest = UInt64(clamping: (attoseconds + 999_999_999_999_999) / 1_000_000_000_000_000)
        return min(max(1, milliseconds.partialValue + rest), UInt64(UInt32.max))
    }
}
