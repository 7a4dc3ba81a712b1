internal import CPython
internal import CommandHost
internal import ExecutorRuntime
internal import Posix
internal import TaskModel
internal import Wire

/// On a driver worker, commands arrive in Python executors, which have the code and packages of their client.
enum DriverCommands {
    /// Safe: only the thread that runs tasks uses them, with the GIL held.
    nonisolated(unsafe) private static var functions: [ReceivedFunction] = []
    nonisolated(unsafe) private static var attempt: ReceivedAttempt?

    static var all: [BuiltinFunctions.Entry] { unsafe [.init("run_command", oneArgument: runCommand)] }

    /// Keeps what `run_command` needs of the work that Python is about to get.
    static func note(_ work: Work) {
        if case .function(let function) = work, function.kind == .command {
            unsafe functions.append(function)
        }
        if unsafe !functions.isEmpty, case .attempt(let received) = work { unsafe attempt = received }
    }

    private static let runCommand: cpython_call = { _, notes in
        unsafe Interpreter.entered { python throws(PythonError) in
            let (path, known) = try unsafe (python.string(notes!), functions)
            guard let attempt = unsafe attempt,
                let function = known.last(where: {
                    $0.session == attempt.attempt.task.session && $0.function == attempt.assignment.function
                })
            else { return try python.int(0) }
            var executor = try makeExecutor()
            python.released { executor.drive(attempt, calling: function) { removeFile(path) } }
            return try python.int(1)
        }
    }

    private static func makeExecutor() throws(PythonError) -> CommandExecutor {
        do { return try CommandExecutor(BuiltinModule.channel) } catch { throw .runtime(error.description) }
    }
}
