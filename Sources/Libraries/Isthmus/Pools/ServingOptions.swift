import TaskModel

extension Limits {
    /// Far above the batches of any model, and few enough to join in a millisecond.
    static let batchSizeMax = 65_536
    /// Batches are for requests that somebody waits for.
    static let batchWaitMax = Duration.seconds(60)
}

/// How a pool serves many callers: which methods take batches, and how many calls may wait.
public struct ServingOptions: Hashable, Sendable {
    /// The methods that take batches, each with its largest batch. A caller passes single values. The method
    /// gets a list for each parameter, and returns a list or an array with one result for each element.
    public var batching: [String: Int]
    /// How many calls may wait for an actor. Further ones throw `IsthmusError.poolFull` at once.
    /// The calls of a `map` do not count, and wait behind the others.
    /// Nil: no limit besides that of the client's unfinished tasks.
    public var maximumWaiting: Int?
    /// How long a call waits for others to fill its batch, although an actor is free.
    public var batchWait: Duration
    /// Whether a batch that raises or throws runs again in halves, until the input that causes it is alone.
    /// Turn it off for a method whose effects must not be repeated; all its callers then get the error.
    public var splitsFailedBatches: Bool
    /// The `TaskOptions.timeout` of the calls and streams that set none.
    public var timeout: Duration?
    /// Programs that make a pool with the same name share its actors, `name-0`, `name-1` and so on. These
    /// live until `kill`: `close` only ends this program's use of them. All follow a `replace` by one of
    /// them. It cannot be resized.
    public var name: String?
    /// Whether the callers tell the columns of a batched method from its settings, as generated methods do.
    var passesSettings = false
    /// What the jobs of a service know its pool by; see `ServicePool`.
    package var identity: String?

    /// Makes options. Parameters that are omitted keep their defaults.
    public init(
        batching: [String: Int] = [:], maximumWaiting: Int? = nil, batchWait: Duration = .zero,
        splitsFailedBatches: Bool = true, timeout: Duration? = nil, name: String? = nil
    ) {
        self.batching = batching
        self.maximumWaiting = maximumWaiting
        self.batchWait = batchWait
        self.splitsFailedBatches = splitsFailedBatches
        self.timeout = timeout
        self.name = name
    }

    /// Why these options are invalid; nil if they are valid.
    var problem: String? {
        for (method, size) in batching where !(1...Limits.batchSizeMax).contains(size) {
            return "a batch of \(method) has from 1 to \(Limits.batchSizeMax) elements, not \(size)"
        }
        if let maximumWaiting, maximumWaiting < 0 {
            return "maximumWaiting is a number from 0, not \(maximumWaiting)"
        }
        if let problem = TaskOptions(timeout: timeout).problem { return problem }
        return (.zero...Limits.batchWaitMax).contains(batchWait)
            ? nil : "batchWait is from 0 to \(Limits.batchWaitMax.shown), not \(batchWait.shown)"
    }
}
