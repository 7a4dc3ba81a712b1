public import FoundationEssentials

extension IsthmusError: CustomStringConvertible {
    /// What happened, where, and what to do.
    public var description: String {
        switch self {
        case .python(let exception): exception.description
        case .swift(let failure): failure.description
        case .commandFailed(let failure): failure.report.description
        case .executorCrashed(let task): task.told("killed its executor")
        case .memoryLimit(let task): task.told("was over the memory limit of its executor")
        case .timedOut(let task): task.told("ran for longer than its timeout")
        case .deadlineExceeded(let task): task.told("did not end before its deadline")
        case .cancelled(let task): task.told("was cancelled")
        case .lost(let task): task.told("was lost")
        case .workerLost(let task): task.told("was lost with its worker")
        case .valueLost(let task): task.told("failed because a large value was lost")
        case .initializerFailed(let task): task.told("did not run")
        case .dependencyFailed(let task, let cause):
            task.told("did not run, because a task that it needs failed") + cause.tracebackBelow
        case .refused(let task), .poolFull(let task): task.told("was refused")
        case .limit(let text): text
        case .argumentNotEncodable(let path, let problem):
            "\(path.isEmpty ? "an argument" : path) cannot be sent: \(problem)"
        case .resultNotDecodable(let task) where task.isOfHandle: task.detail
        case .resultNotDecodable(let task): task.told("ended with a value that cannot be read here")
        case .invalidFunction(let text): text
        case .invalidOptions(let text): text
        case .connection(let text), .sessionLost(let text, _): text
        case .sessionRefused(_, let message): "the scheduler refuses this client: \(message)"
        case .closed: "the client is closed: make a new Client"
        }
    }
}

extension IsthmusError {
    /// The traceback of a Python exception, which the description of a dependent task does not contain.
    fileprivate var tracebackBelow: String {
        guard case .python(let exception) = self, !exception.frames.isEmpty else { return "" }
        return "\n\(exception.frames)"
    }
}

extension IsthmusError: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension PythonException: CustomStringConvertible {
    /// The task, class and message, then the traceback.
    public var description: String {
        let head = "\(task) raised \(name)\(task.whyNotRetried)"
        return frames.isEmpty ? head : "\(head)\n\(frames)"
    }

    private var name: String { message.isEmpty ? type : "\(type): \(message)" }

    /// The traceback without its last lines, which repeat class and message.
    fileprivate var frames: String {
        traceback.trimmingSuffix("\n").trimmingSuffix(name).trimmingSuffix("\n")
    }
}

extension SwiftFailure {
    /// The text that the author of an error has meant for people.
    static func text(of error: any Error) -> String {
        (error as? any LocalizedError)?.errorDescription ?? "\(error)"
    }
}

extension SwiftFailure: CustomStringConvertible {
    /// The task, type and message.
    public var description: String {
        // Swift describes most errors with their type, as in `Oops(code: 7)`. The type is not repeated
        // then.
        let error = message.isEmpty ? type : message.hasPrefix(type) ? message : "\(type): \(message)"
        return "\(task) threw \(error)\(task.whyNotRetried)"
    }
}

extension TaskFailure: CustomStringConvertible {
    /// `task 0123456789abcdef-17 (math:hypot), attempt 2 on worker fedcba9876543210`
    public var description: String {
        let place = worker.isEmpty ? "" : ", attempt \(attempt) on worker \(worker)"
        // A call that has ended in its pool was never a task.
        if task.isEmpty { return "a call of \(function)" }
        return "task \(task)\(function.isEmpty ? "" : " (\(function))")\(place)"
    }

    /// The scheduler ends the detail with this clause. The rest of an exception's detail repeats its message.
    fileprivate var whyNotRetried: String {
        detail.firstRange(of: "not retried, because").map { "; \(detail[$0.lowerBound...])" } ?? ""
    }

    /// Describes how the task ended, with the known details and the last output.
    fileprivate func told(_ how: String) -> String {
        // The scheduler's detail is a complete sentence about the task. Only the function's name is added.
        let own = "task \(task) "
        let story =
            if detail.hasPrefix(own) {
                "task \(task) (\(function)) \(detail.dropFirst(own.count))"
            } else if detail.isEmpty {
                "\(self) \(how)"
            } else {
                "\(self) \(how): \(detail)"
            }
        // The detail of a crash already contains the last output.
        let text = output.isEmpty || story.contains(output) ? story : "\(story)\nIts last output:\n\(output)"
        return stack.isEmpty ? text : "\(text)\n\(stack)"
    }
}

extension String {
    fileprivate func trimmingSuffix(_ suffix: String) -> String {
        !suffix.isEmpty && hasSuffix(suffix) ? String(dropLast(suffix.count)) : self
    }
}
