import TaskModel

extension Limits {
    /// How long the release of an object waits for a call that takes it along. It is long beside a round
    /// trip, so a busy program sends few tasks that only release.
    static let pythonReleaseDelay = Duration.milliseconds(20)
    /// The longest pause before an idle interpreter is asked whether one of its threads calls a closure.
    /// Each question is a task.
    static let pythonPollPauseMax = Duration.milliseconds(320)
    /// How long a stopped call with closures waits until Python has left it. That takes a round trip, unless
    /// another call is in the way.
    static let pythonUnwindWait = Duration.milliseconds(500)
    /// The handles of one unpacking, whose numbers are reserved before the length is known.
    static let unpackedObjectsMax = 65_536
}
