internal import CPython
internal import CommandHost
internal import ExecutorRuntime
internal import Glibc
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
            python.released {
                executor.drive(attempt, calling: function) {
                    settle($0, status: $1, notes: path)
                    unsafe reportEnd(to: notes)
                }
            }
            return try python.int(1)
        }
    }

    /// Lets Python add to the output of the attempt. Safe: the caller of `run_command` keeps its argument.
    @unsafe private static func reportEnd(to callable: UnsafeMutablePointer<PyObject>?) {
        let state = PyGILState_Ensure()
        defer { PyGILState_Release(state) }
        guard let result = unsafe PyObject_CallObject(callable, nil) else {
            return unsafe PyErr_WriteUnraisable(callable)
        }
        unsafe Py_DecRef(result)
    }

    /// How a shell reports that a program of its script was killed.
    private static let signalsOfShell = 129...192

    /// Notes that stay make the supervisor remove the driver's work from its engine.
    private static func settle(_ program: String, status: Int, notes: String) {
        if status >= 0 {
            if !signalsOfShell.contains(status) { removeFile(notes) }
        } else if status != -Int(SIGINT) {
            // SIGINT is how Python ends after a `KeyboardInterrupt`, which is an error and no crash.
            writeError("isthmus: \(program) was killed by signal \(-status)\n")
            die(of: Int32(-status))
        }
    }

    /// The program is the driver's process, so its death is a crash of the executor, with all rules for that.
    /// It also unlocks the notes before the next attempt looks for them.
    private static func die(of number: Int32) -> Never {
        var noCore = rlimit(rlim_cur: 0, rlim_max: 0)
        // Safe: it is only read during the call. A core file of this process would replace the program's.
        _ = unsafe setrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &noCore)
        signal(number, SIG_DFL)
        raise(number)
        // The signal is blocked here.
        _exit(128 + number)
    }

    private static func makeExecutor() throws(PythonError) -> CommandExecutor {
        do { return try CommandExecutor(BuiltinModule.channel) } catch { throw .runtime(error.description) }
    }
}
