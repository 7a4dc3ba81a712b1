import TaskModel

extension Limits {
    /// A command that writes more to standard output is killed. The output is the task's value, which its
    /// executor builds in memory, and a program such as `yes` never stops.
    static let commandOutputBytesMax = 256 << 20
    /// So much of the end of standard error is kept in the value. A long log is no reason to fail.
    static let commandErrorBytesMax = 1 << 20
    /// So much of the end of standard error is quoted in the error of a command: about a screen.
    static let commandErrorBytesQuoted = 4 << 10
    /// The share of the grace after which a stopped command is killed. The rest is for reporting that,
    /// before the worker kills the executor.
    static let commandGracePercent: Int64 = 75
    /// How long killed processes may take to end. Freeing much memory takes seconds.
    static let commandKillTimeout = Interval.seconds(5)
    /// How often the orphans of a running command are reaped, so that they do not use up process ids.
    static let commandReapInterval = Interval.milliseconds(100)
    /// How often the processes of a stopped command are counted. Only the first one signals its end.
    static let commandStopInterval = Interval.milliseconds(5)
    /// What a pipe holds, unless a program enlarges it.
    static let commandReadBytes = 64 << 10
    /// What is read from a pipe at once: the most that it can be enlarged to without privileges.
    static let commandTurnBytes = 1 << 20
}
