import TaskModel

extension Limits {
    /// How long the release of an object waits for a call that takes it along. It is long beside a round
    /// trip, so a busy program sends few tasks that only release.
    static let pythonReleaseDelay = Duration.milliseconds(20)
    /// So many requests within that time are a loop of short calls.
    static let pythonBusyRequestsMin = 20
    /// The longest pause before an idle interpreter is asked whether one of its threads calls a closure.
    /// Each question is a task. A task that runs its event loop also takes at most this long.
    static let pythonPollPauseMax = Duration.milliseconds(320)
    /// How long a stopped call with closures waits until Python has left it, and a cancelled one for the
    /// result that its coroutine may have had. That takes a round trip, unless another call is in the way.
    static let pythonUnwindWait = Duration.milliseconds(500)
    /// How long a call waits for a block that has the interpreter to itself, not counting the time in which
    /// Python computes. The block may be waiting for the call. A transaction takes far less.
    static let pythonHoldWaitMax = Duration.seconds(30)
    /// The steps in which that time is counted, and in which the interpreter is asked for released locks.
    static let pythonHoldWaitStep = Duration.milliseconds(250)
    /// How often a long call is asked for its output. Workers report that four times a second.
    static let pythonOutputInterval = Duration.milliseconds(100)
    /// The output of one call that is kept until it is printed, for each stream: some 200,000 lines.
    static let pythonOutputBytesMax = 16 << 20
    /// The errors of closures that are kept while calls are open. An older one comes back as `SwiftError`.
    static let pythonThrownKeptMax = 1_024
    /// The elements that a loop reads at first, and at most. Reading the first few costs less than a round
    /// trip.
    static let pythonReadAhead = 32...1_024
    /// The handles of one unpacking, whose numbers are reserved before the length is known.
    static let unpackedObjectsMax = 65_536
}
