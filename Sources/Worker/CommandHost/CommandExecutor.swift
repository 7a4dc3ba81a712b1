package import ExecutorRuntime
import Posix
import TaskModel
import Wire

/// Runs programs for a worker, one at a time. So every descendant of this process belongs to the running
/// attempt, and can be killed with it.
package struct CommandExecutor {
    /// Lets the watcher's thread share the descriptor.
    private final class Wake: Sendable {
        let event: EventFD

        init() throws(PosixError) { event = try EventFD() }
    }

    private let channel: ExecutorChannel
    private let wake: Wake
    private var definitions: [SessionID: [UInt32: NeutralValue]] = [:]
    /// Sessions whose initializer has failed, with the reason.
    private var broken: [SessionID: String] = [:]
    private var environment = inheritedEnvironment()
    /// For a driver: what to do, before the outcome is sent, if its program has ended without being stopped.
    private var driverExited: ((_ program: String, _ status: Int) -> Void)?

    package init(_ channel: ExecutorChannel) throws(ExecutorError) {
        self.channel = channel
        do {
            try ProcessTree.prepare()
            NodeEnd.noteSignals()
            wake = try Wake()
        } catch {
            throw ExecutorError("commands cannot be run here: \(error)")
        }
    }

    /// Serves the worker until it asks for shutdown. The greeting must have been read.
    package mutating func run() {
        channel.onStop { [wake] _, _ in wake.event.signal() }
        channel.ready([Field("kind", .string("command"))])
        while true {
            switch channel.next() {
            case .function(let function): define(function)
            case .attempt(let attempt): run(attempt)
            case .setup(let setup): run(setup)
            case .forgetSession(let session): (definitions[session], broken[session]) = (nil, nil)
            case .forgetFunction(let session, let function): definitions[session]?[function] = nil
            case .devices(let list):
                for name in Invocation.deviceVariables {
                    environment = environment.filter { !$0.hasPrefix(name + "=") } + ["\(name)=\(list)"]
                }
            case .hostEnds: preconditionFailure("this executor never begins to host")
            case .shutdown: return
            }
        }
    }

    /// Runs the one attempt of a Python executor that drives an engine, in its folder and environment.
    ///
    /// - Parameter exited: gets the exit status, which is negative for a signal.
    package mutating func drive(
        _ attempt: ReceivedAttempt, calling function: ReceivedFunction,
        exited: @escaping (_ program: String, _ status: Int) -> Void
    ) {
        channel.onStop { [wake] _, _ in wake.event.signal() }
        driverExited = exited
        define(function)
        run(attempt)
    }

    private mutating func define(_ function: ReceivedFunction) {
        guard function.kind == .command else { return }
        let bytes = function.record.bytes(of: function.definition)
        // The attempts of a function report that its definition cannot be read.
        definitions[function.session, default: [:]][function.function] = try? NeutralValue(decoding: bytes)
    }

    private enum Ending {
        case value(NeutralValue)
        case stopped(StopReason)
        /// Its node is being ended, so its status and output mean nothing.
        case lost(String)
    }

    private func run(_ attempt: ReceivedAttempt) {
        let (assignment, session) = (attempt.assignment, attempt.attempt.task.session)
        if let problem = broken[session] {
            return channel.finish(TaskOutcome(.lost, .initializerFailed, detail: problem))
        }
        do throws(CommandProblem) {
            guard !assignment.mode.isHost else {
                throw .notStarted(
                    "a command has a process of its own: it takes no concurrency and is no actor")
            }
            guard let definition = definitions[session]?[assignment.function] else {
                throw .notStarted("the definition of the command is not a neutral value")
            }
            let call = try CommandCall(
                attempt.arguments, dependencies: attempt.dependencies, in: attempt.record)
            let grace = Interval.milliseconds(Int64(assignment.graceMilliseconds))
            let invocation = try Invocation(definition, call, environment: environment)
            switch try run(invocation, grace: grace) {
            case .value(let value): try finish(value)
            case .stopped(let reason): channel.finish(reason.outcome)
            case .lost(let why): channel.finish(TaskOutcome(.lost, .executorCrashed, detail: why))
            }
        } catch {
            channel.finish(error.outcome)
        }
    }

    private mutating func run(_ setup: ReceivedSetup) {
        // Initializers without a definition here are for other kinds of executors.
        guard let definition = definitions[setup.session]?[setup.function] else { return }
        do throws(CommandProblem) {
            let call = try CommandCall(setup.arguments, dependencies: [], in: setup.record)
            let ending = try run(Invocation(definition, call, environment: environment), grace: .zero)
            // As an executor of functions would. No task may rely on half an initializer.
            if case .lost = ending { exitAtOnce(1) }
        } catch {
            broken[setup.session] = "the initializer of the session failed: \(error.message)"
        }
    }

    private func run(_ invocation: Invocation, grace: Interval) throws(CommandProblem) -> Ending {
        let path = try invocation.path()
        // The outcomes of earlier attempts must not be lost with this process.
        channel.flush()
        NodeEnd.forgetSignals()
        let began = MonotonicClock.now
        let ending: CommandRun.Ending
        let output: [UInt8]
        let errors: [UInt8]
        do throws(PosixError) {
            var run = try CommandRun(invocation, path: path)
            run.showsOutput = driverExited != nil
            ending = try run.finish(grace: grace, wake: wake.event, stop: channel.takeStop)
            (output, errors) = (run.output, run.lastErrors)
        } catch {
            throw .notStarted("\(invocation.program) cannot be run on \(hostName()): \(error)")
        }
        switch ending {
        case .stopped(let reason):
            keepAsOutput(output)
            return .stopped(reason)
        case .tooMuchOutput: throw .tooMuchOutput(invocation.program)
        case .exited(let status):
            // A shell reports a signal as 128 and its number.
            let hasFailed = invocation.checksStatus ? status != .code(0) : !(0..<128).contains(status.number)
            if let signal = NodeEnd.awaitSignal(ran: MonotonicClock.now - began, hasFailed: hasFailed) {
                return .lost(
                    "The processes of its worker on \(hostName()) got signal \(signal) while "
                        + "\(invocation.program) ran, as at the end of a batch job.")
            }
            driverExited?(invocation.program, status.number)
            if invocation.checksStatus, status != .code(0) {
                keepAsOutput(output)
                throw .failed(invocation.program, status, errors: errors)
            }
            func stream(_ name: String, _ bytes: [UInt8]) throws(CommandProblem) -> NeutralPair {
                guard invocation.isText else { return NeutralPair(.string(name), .bytes(bytes)) }
                guard let text = String(validating: bytes, as: UTF8.self) else {
                    keepAsOutput(output)
                    throw .notText(invocation.program, stream: name)
                }
                return NeutralPair(.string(name), .string(text))
            }
            let code = NeutralPair(.string("returncode"), NeutralValue(status.number))
            let printed = try stream("stdout", output)
            let complaints = try stream("stderr", errors)
            return .value(.map([code, printed, complaints]))
        }
    }

    /// Without a value, this alone shows what the program has printed. That of a driver is there already.
    private func keepAsOutput(_ printed: [UInt8]) {
        if driverExited == nil, !printed.isEmpty { StandardStream.output.write(printed) }
    }

    private func finish(_ value: NeutralValue) throws(CommandProblem) {
        guard let encoding = try? NeutralEncoding(value) else { throw .tooMuchOutput("the command") }
        if encoding.count >= Limits.sharedResultBytesMin, let segment = try? Self.segment(encoding) {
            channel.finish(.neutral, value: segment)
        } else {
            let parts = [TaskOutcome.Part(.value, .neutral, encoding.joined())]
            channel.finish(TaskOutcome(.value, parts: parts))
        }
    }

    private static func segment(_ encoding: NeutralEncoding) throws(PosixError) -> Segment {
        let writer = try SegmentWriter(count: encoding.count)
        var position = 0
        try encoding.forEachPiece { piece throws(PosixError) in
            try writer.write(piece, at: position)
            position += piece.byteCount
        }
        return try writer.seal()
    }
}
