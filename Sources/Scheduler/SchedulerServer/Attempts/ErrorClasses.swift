// The option `retry_on` names the errors that a caller would get: those that the function raises, and those
// that the clients raise for it, as after a timeout.
// Only the summary of an exception is read, so nothing is unpickled.

import TaskModel
import Wire

/// The classes that an ended attempt's error belongs to.
struct ErrorClasses {
    private let names: [String]
    /// A Swift executor reports the type of an error without its module.
    private var swiftType: Substring?

    /// - Parameter summary: that of the exception, if there is one.
    private init(_ head: OutcomeHead, summary: NeutralValue?, kind: ExecutorKind) {
        var raised = [summary?["class"]?.string].compactMap { $0 }
        if case .array(let bases)? = summary?["bases"] { raised += bases.compactMap(\.string) }
        guard head.status == .exception, head.reason == .none else {
            let isLoadError = head.reason == .functionNotLoadable || head.reason == .argumentsNotLoadable
            // The summary of a load error is that of its cause, which users name too.
            let cause = isLoadError ? raised : []
            let module = cause.contains("ModuleNotFoundError") ? ["isthmus.errors.TaskModuleNotFound"] : []
            let own = Self.classes(of: head.reason)
            names = own.isEmpty ? [] : own + cause + module + Self.ofEveryError
            return
        }
        if kind == .swift { swiftType = raised.first.map(Self.lastComponent) }
        if kind == .command, raised == ["CommandFailed"] {
            raised.append("isthmus._values.command_outcomes.CommandFailed")
        }
        names = kind == .python ? raised : raised + ["isthmus.errors.RemoteError"] + Self.ofEveryError
    }

    /// Whether a task whose `retry_on` is `wanted` may be retried after this outcome. It is the answer of
    /// `AttemptReport.allowsRetry`, for an outcome whose report is gone.
    static func allowRetry(
        _ wanted: [String], _ head: OutcomeHead, summary: NeutralValue?, kind: ExecutorKind
    )
        -> Bool
    {
        let isOwn = [.none, .functionNotLoadable, .argumentsNotLoadable].contains(head.reason)
        return match(wanted, head, summary: summary, kind: kind) ?? (head.status == .exception && isOwn)
    }

    /// Whether `wanted` includes the error; nil if it is empty and the default applies.
    static func match(_ wanted: [String], _ head: OutcomeHead, summary: NeutralValue?, kind: ExecutorKind)
        -> Bool?
    {
        // A retry would come earlier than a snooze has asked for.
        if summary?["snooze_us"] != nil { return false }
        if wanted.isEmpty { return nil }
        return wanted.contains(where: ErrorClasses(head, summary: summary, kind: kind).includes)
    }

    /// What to tell the user of an error that `wanted` does not include; nil if no name could include it.
    static func mismatch(_ wanted: [String], _ head: OutcomeHead, summary: NeutralValue?, kind: ExecutorKind)
        -> String?
    {
        let classes = ErrorClasses(head, summary: summary, kind: kind)
        guard summary?["snooze_us"] == nil, !classes.names.isEmpty else { return nil }
        let all = wanted.joined(separator: ", ")
        let listed = all.count > listedCharactersMax ? "\(all.prefix(listedCharactersMax))..." : all
        let hint = classes.swiftType.map { " (to retry a Swift error, name its type, \($0), not a case)" }
        return "not retried, because retry_on names only \(listed)\(hint ?? "")"
    }

    /// With the exception's message, the list must fit into the 1,000 characters of a job's error.
    private static let listedCharactersMax = 250

    /// Whether `wanted` names one of the classes. It may leave out the end of the module, or all of it, since
    /// packages export their classes: `json.JSONDecodeError` is `json.decoder.JSONDecodeError`.
    private func includes(_ wanted: String) -> Bool {
        if names.contains(wanted) { return true }
        // Libraries have classes such as `requests.exceptions.ConnectionError` that are not the built-in one.
        if Self.builtIn.contains(wanted[...]) { return false }
        let last = Self.lastComponent(of: wanted)
        let module = Self.privateModules.first { wanted.hasPrefix($0) } ?? String(wanted.dropLast(last.count))
        return last == swiftType
            || names.contains { $0.hasPrefix(module) && Self.lastComponent(of: $0) == last }
    }

    private static func lastComponent(of name: String) -> Substring { name.split(separator: ".").last ?? "" }

    /// Modules that begin so can move, while stored options and outcomes keep their former names.
    private static let privateModules = ["isthmus._", "isthmus_bridge."]
    private static let ofEveryError = ["isthmus.errors.IsthmusError", "Exception", "BaseException"]
    private static let ofCrash = [
        "isthmus.errors.ExecutorCrashed", "isthmus.errors.TaskLost",
        "concurrent.futures.process.BrokenProcessPool",
    ]

    /// What the clients raise and throw for a failure that the function has not raised. Empty if the task
    /// cannot be retried after it. Bases such as `OSError` are left out: who names them means the function's
    /// own errors.
    private static func classes(of reason: OutcomeReason) -> [String] {
        switch reason {
        case .executionTimeout:
            [
                "isthmus.errors.TaskTimeout", "IsthmusError.timedOut", "TimeoutError",
                "concurrent.futures._base.TimeoutError",
            ]
        case .executorCrashed: ofCrash + ["IsthmusError.executorCrashed"]
        case .memoryLimit: ofCrash + ["IsthmusError.memoryLimit"]
        case .functionNotLoadable, .argumentsNotLoadable: ["isthmus.errors.TaskNotLoadable"]
        case .notSerializable: ["isthmus.errors.NotSerializable"]
        case .limitExceeded: ["isthmus.errors.LimitExceeded"]
        case .none, .workerLost, .notIdempotent, .dependencyFailed, .initializerFailed, .unknownOption,
            .unservable, .clientRequest, .malformed, .sessionClosed, .deadlineExceeded, .valueLost:
            []
        }
    }

    /// Python's built-in exceptions, without the warnings.
    private static let builtIn = Set(
        """
        ArithmeticError AssertionError AttributeError BaseException BaseExceptionGroup BlockingIOError \
        BrokenPipeError BufferError ChildProcessError ConnectionAbortedError ConnectionError \
        ConnectionRefusedError ConnectionResetError EOFError Exception ExceptionGroup FileExistsError \
        FileNotFoundError FloatingPointError ImportError IndentationError IndexError InterruptedError \
        IsADirectoryError KeyError LookupError MemoryError ModuleNotFoundError NameError NotADirectoryError \
        NotImplementedError OSError OverflowError PermissionError ProcessLookupError RecursionError \
        ReferenceError RuntimeError StopIteration SyntaxError SystemError SystemExit TimeoutError TypeError \
        UnicodeDecodeError UnicodeEncodeError UnicodeError ValueError ZeroDivisionError
        """.split(separator: " "))
}
