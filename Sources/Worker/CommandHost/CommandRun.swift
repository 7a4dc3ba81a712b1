import ExecutorRuntime
import Posix
import TaskModel
import Wire

/// One run of a program, from its start until none of its processes is left.
///
/// Its output comes through pipes, because a script that opens /dev/stderr would truncate a file.
struct CommandRun: ~Copyable {
    enum Ending {
        case exited(ExitStatus)
        case stopped(StopReason)
        case tooMuchOutput
    }

    /// Whether standard output is also output of the task, as standard error always is.
    var showsOutput = false
    private(set) var output: [UInt8] = []
    private var errors: [UInt8] = []
    private var droppedErrorBytes = 0
    private let outputPipe: OutputPipe
    private let errorPipe: OutputPipe
    private var tree: ProcessTree
    private var piece = [UInt8](repeating: 0, count: Limits.commandReadBytes)

    /// The end of standard error, after a line that says so if that is not all.
    var lastErrors: [UInt8] {
        var kept = errors.suffix(Limits.commandErrorBytesMax)
        if droppedErrorBytes > 0 || kept.count < errors.count {
            // A cut inside a character would make valid UTF-8 invalid.
            kept = kept.dropFirst(kept.prefix(3).prefix { UTF8.isContinuation($0) }.count)
        }
        return OutputPiece.note(missing: droppedErrorBytes + errors.count - kept.count) + Array(kept)
    }

    init(_ invocation: Invocation, path: [UInt8]) throws(PosixError) {
        // With a file, nobody waits for a program that does not read its input.
        let input = try FileDescriptor.memoryFile("input", appending: false)
        try invocation.input.withBytes { bytes throws(PosixError) in try input.write(all: bytes, at: 0) }
        let output = try OutputPipe()
        let errors = try OutputPipe()
        tree = try ProcessTree(
            path, arguments: invocation.words, environment: invocation.environment, folder: invocation.folder,
            descriptors: [input.rawValue, output.writing.rawValue, errors.writing.rawValue])
        outputPipe = output
        errorPipe = errors
    }

    /// Waits for the program, then kills what it has left behind.
    ///
    /// - Parameter wake: signalled when `stop` may have something to return.
    mutating func finish(
        grace: Interval, wake: borrowing EventFD, stop: () -> StopReason?
    ) throws(PosixError) -> Ending {
        let ending: Ending
        do {
            ending = try wait(grace: grace, wake: wake, stop: stop)
        } catch {
            tree.kill(until: MonotonicClock.now + Limits.commandKillTimeout)
            throw error
        }
        tree.kill(until: MonotonicClock.now + Limits.commandKillTimeout)
        try read()
        if case .exited = ending, output.count > Limits.commandOutputBytesMax { return .tooMuchOutput }
        return ending
    }

    private mutating func wait(
        grace: Interval, wake: borrowing EventFD, stop: () -> StopReason?
    ) throws(PosixError) -> Ending {
        var poller = try Poller()
        for descriptor in [outputPipe.reading.rawValue, errorPipe.reading.rawValue] {
            try poller.watch(descriptor, token: 0)
        }
        try poller.watch(wake.rawValue, token: 0)
        try poller.watch(tree.rawValue, token: 0)
        while true {
            wake.drain()
            if let reason = stop() {
                try poller.unwatch(wake.rawValue)
                try poller.unwatch(tree.rawValue)
                try terminate(grace: grace, &poller)
                return .stopped(reason)
            }
            let now = MonotonicClock.now
            _ = try poller.wait(until: now + Limits.commandReapInterval, now: now)
            try read()
            if output.count > Limits.commandOutputBytesMax { return .tooMuchOutput }
            if let status = tree.reap() { return .exited(status) }
        }
    }

    /// Gives all processes time to clean up, also those whose parent ends at once.
    private mutating func terminate(grace: Interval, _ poller: inout Poller) throws(PosixError) {
        var now = MonotonicClock.now
        let deadline = now + Interval(nanoseconds: grace.nanoseconds / 100 * Limits.commandGracePercent)
        tree.terminate()
        while now < deadline, !tree.isEmpty() {
            _ = try poller.wait(until: min(deadline, now + Limits.commandStopInterval), now: now)
            try read()
            output.removeAll(keepingCapacity: true)
            now = MonotonicClock.now
        }
    }

    private mutating func read() throws(PosixError) {
        let shown = output.count
        try Self.read(outputPipe, through: &piece, into: &output)
        if showsOutput, output.count > shown { StandardStream.output.write(Array(output[shown...])) }
        let known = errors.count
        try Self.read(errorPipe, through: &piece, into: &errors)
        // It is also the output of the task, which its client can follow.
        if errors.count > known { StandardStream.error.write(Array(errors[known...])) }
        if errors.count > 2 * Limits.commandErrorBytesMax {
            let dropped = errors.count - Limits.commandErrorBytesMax
            errors.removeFirst(dropped)
            droppedErrorBytes += dropped
        }
    }

    private static func read(
        _ pipe: borrowing OutputPipe, through piece: inout [UInt8], into bytes: inout [UInt8]
    ) throws(PosixError) {
        let end = bytes.count + Limits.commandTurnBytes
        while bytes.count < end, case .bytes(let count) = try pipe.reading.read(into: &piece) {
            bytes += piece[..<count]
        }
    }
}
