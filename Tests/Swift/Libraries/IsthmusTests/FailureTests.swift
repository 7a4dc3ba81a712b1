import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// The errors that a caller receives. Other tasks are not affected.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct FailureTests {
    @Test func `Output that is not in UTF-8 is no text`() async throws {
        let client = try await SharedCluster.client
        let done = try await client.submit(.command("printf", #"M\374ller"#), as: CommandResult.self).value
        #expect(done.standardOutput.count == 6)
        #expect(throws: DecodingError.self) { try done.text }
    }

    @Test func `A failed command has its own case, also as a cause`() async throws {
        let client = try await SharedCluster.client
        let command = try await client.submit(
            .command("sh", "-c", "echo sorry >&2; exit 3"), as: CommandResult.self)
        guard case .commandFailed(let failure)? = try await command.outcome.error else {
            Issue.record("the command has not failed as a command")
            return
        }
        #expect(failure.status == 3 && failure.standardError.contains("sorry"))
        #expect(failure.task.task == command.id)
        let later = try await client.submit(.python("builtins:str"), command, as: String.self)
        guard case .dependencyFailed(_, let cause)? = try await later.outcome.error else {
            Issue.record("the later task has run")
            return
        }
        #expect(cause.code == .commandFailed && cause.commandFailure?.status == 3)
        #expect("\(cause)".contains("exit status 3 from sh"))
    }

    private func error<Value>(of task: RemoteTask<Value>) async -> IsthmusError? {
        do {
            _ = try await task.value
            return nil
        } catch {
            return error as? IsthmusError
        }
    }

    @Test func `Python exceptions carry class, message and traceback`() async throws {
        let client = try await SharedCluster.client
        let source = "def inner(x):\n    raise KeyError('no ' + x)\ndef outer(x):\n    return inner(x)\n"
        let task = try await client.submit(.python(source: source, name: "outer"), "luck", as: Int.self)
        let exception = try #require(await error(of: task)?.pythonException)
        #expect(exception.type == "KeyError" && exception.message.contains("no luck"))
        #expect(exception.traceback.contains("inner") && exception.traceback.contains("outer"))
        #expect(exception.task.task == task.id)
        let words = "\(exception)"
        #expect(!words.contains("isthmus_bridge") && words.split(separator: "no luck").count == 2, "\(words)")
        #expect(words.contains("raise KeyError('no ' + x)"), "\(words)")
        let error: any Error = IsthmusError.python(exception)
        #expect(error.localizedDescription == words)
        #expect(try await task.outcome.status == .exception)
    }

    @Test func `A running task, a timeout and a crash show the stack`() async throws {
        let client = try await SharedCluster.client
        let source = "import os, time\ndef naps():\n    time.sleep(600)\ndef aborts():\n    os.abort()\n"
        let naps = TaskFunction.python(source: source, name: "naps")
        let running = try await client.submit(naps, as: Int.self)
        while try await !running.stack().contains("line 3, in naps") { try #require(!running.isDone) }
        running.cancel()
        _ = try await running.outcome
        #expect(try await running.stack().contains("has ended"))
        let late = try await client.submit(naps, as: Int.self, options: TaskOptions(timeout: .seconds(1)))
        #expect("\(try #require(await error(of: late)))".contains("line 3, in naps"))
        let crashed = try await client.submit(.python(source: source, name: "aborts"), as: Int.self)
        #expect("\(try #require(await error(of: crashed)))".contains("line 5, in aborts"))
    }

    @Test func `Swift errors carry type and message`() async throws {
        let client = try await SharedCluster.client
        let task = try await client.submit(.swift("throws"), "no luck", as: Int.self)
        let failure = try #require(await error(of: task)?.swiftFailure)
        #expect(failure.type == "Oops" && failure.message == "no luck")
    }

    @Test func `Wrong functions, arguments and results are told apart`() async throws {
        let client = try await SharedCluster.client
        let unknown = try await client.submit(.python("math:hyp0t"), 1, as: Int.self)
        #expect("\(try #require(await error(of: unknown)))".contains("hyp0t"))
        let module = try await client.submit(.python("no_such_module:f"), 1, as: Int.self)
        let missing = "\(try #require(await error(of: module)))"
        #expect(missing.contains("no_such_module") && !missing.contains("isthmus_bridge"), "\(missing)")
        let count = try await client.submit(.swift("add"), 1, as: Int.self)
        #expect("\(try #require(await error(of: count)))".contains("add takes 2 arguments, 1"))
        let type = try await client.submit(.swift("add"), 1, "two", as: Int.self)
        #expect("\(try #require(await error(of: type)))".contains("argument 2"))
        let result = try await client.submit(.python("builtins:str"), 1, as: Int.self)
        guard case .resultNotDecodable(let failure)? = await error(of: result) else {
            Issue.record("a string was read as an Int")
            return
        }
        #expect(failure.detail.contains("string"))
        let object = try await client.submit(.python("builtins:object"), as: Int.self)
        #expect("\(try #require(await error(of: object)))".contains("object"))
        await #expect(throws: IsthmusError.self) {
            try await client.submit(.python("math.hypot"), 1, as: Int.self)
        }
    }

    @Test func `A failed dependency fails the tasks that need it`() async throws {
        let client = try await SharedCluster.client
        let thrown = try await client.submit(.swift("throws"), "first", as: Int.self)
        let source = "def raises():\n    raise KeyError('no luck')\n"
        let raised = try await client.submit(.python(source: source, name: "raises"), as: Int.self)
        let stopped = try await client.submit(
            .swift("sleeps"), 600.0, Marker().path, as: Int.self,
            options: TaskOptions(timeout: .milliseconds(100), grace: .milliseconds(100)))
        for first in [thrown, raised, stopped] {
            var task = first
            for _ in 0..<3 { task = try await client.submit(.swift("add"), task, 1, as: Int.self) }
            let failure = await error(of: task)
            guard case .dependencyFailed(let last, let cause)? = failure else {
                Issue.record("not a failed dependency: \(String(describing: failure))")
                continue
            }
            #expect(last.task == task.id && "\(failure!)".contains(first.id), "\(failure!)")
            switch cause {
            case .swift(let error):
                #expect(error.type == "Oops" && error.message == "first" && error.task.task == thrown.id)
                #expect("\(failure!)".contains("Oops: first"))
            case .python(let exception):
                #expect(exception.type == "KeyError" && exception.message.contains("no luck"))
                #expect(exception.traceback.contains("raises") && exception.task.task == raised.id)
                #expect("\(failure!)".contains("in raises"))
            case .timedOut(let failure): #expect(failure.task == stopped.id)
            default: Issue.record("not the first cause: \(cause)")
            }
        }
    }

    @Test func `A trap affects only its own task, whose last output is reported`() async throws {
        let client = try await SharedCluster.client
        let other = try await client.submit(.swift("sleeps"), 0.5, Marker().path, as: String.self)
        let task = try await client.submit(.swift("traps"), 7, as: Int.self)
        let error = try #require(await error(of: task))
        guard case .executorCrashed = error else {
            Issue.record("not a crash: \(error)")
            return
        }
        for words in ["SIG", "out of range"] {
            #expect("\(error)".contains(words), "\(error)")
        }
        #expect(try await other.value == "slept")
        #expect(try await client.submit(.swift("answer"), as: Int.self).value == 42)
    }

    @Test func `Cancelling the Swift task that waits stops the remote one`() async throws {
        let client = try await SharedCluster.client
        for function in [TaskFunction.swift("sleeps"), Marker.pythonSleep, .swift("spins")] {
            let marker = Marker()
            let task = try await client.submit(function, 600.0, marker.path, as: DynamicValue.self)
            let waiting = Task { try await task.value }
            try await eventually("the task runs") { marker.isThere }
            waiting.cancel()
            guard await waiting.result.failure is CancellationError else {
                Issue.record("\(function) was not cancelled")
                continue
            }
            #expect(try await task.outcome.status == .cancelled, "\(function)")
        }
        let first = try await client.submit(.swift("answer"), as: Int.self)
        #expect(try await first.value == 42)
    }

    @Test func `A task goes on while another Swift task waits`() async throws {
        let client = try await SharedCluster.client
        let queue = "waiters-\(UUID())"
        let task = try await client.submit(.swift("relay"), queue, queue + "-out", as: Int.self)
        let staying = Task { try await task.value }
        try await eventually("one waits") { task.isAwaited }
        let leaving = Task { try await task.value }
        leaving.cancel()
        #expect(await leaving.result.failure is CancellationError)
        try await client.queue(queue).put(7)
        #expect(try await staying.value == 7)
    }

    @Test func `A task that runs for too long times out`() async throws {
        let client = try await SharedCluster.client
        let options = TaskOptions(timeout: .milliseconds(200), grace: .milliseconds(200))
        for function in [TaskFunction.swift("sleeps"), Marker.pythonSleep] {
            let task = try await client.submit(
                function, 600.0, Marker().path, as: NoValue.self, options: options)
            let error = try #require(await error(of: task))
            guard case .timedOut = error else {
                Issue.record("\(function) did not time out")
                continue
            }
            #expect("\(error)".contains("timeout of 0.2 s"), "\(error)")
        }
    }

    @Test func `Output is found by task`() async throws {
        let client = try await SharedCluster.client
        let swift = try await client.submit(.swift("prints"), "hello", as: NoValue.self)
        let output = try await swift.output
        #expect(output.standardOutput == "hello\nwithout an end")
        #expect(output.standardError == "to standard error\n")
        let python = try await client.submit(.python("builtins:print"), "from Python", as: NoValue.self)
        #expect(try await python.output.standardOutput == "from Python\n")
    }

    @Test func `A closed client refuses tasks, and its cluster has ended`() async throws {
        let client = try await Build.makeEmbedded(slots: 1)
        let pid: Int32 = try await client.submit(.python("os:getppid")).value
        let running = try await client.submit(.python("time:sleep"), 600, as: NoValue.self)
        await client.close()
        #expect(await error(of: running) == .closed)
        await #expect(throws: IsthmusError.closed) {
            try await client.submit(.python("os:getpid"), as: Int.self)
        }
        try await eventually("the cluster has ended") { kill(pid, 0) != 0 }
    }

    @Test func `An address without a scheduler is a clear error`() async throws {
        let error = await #expect(throws: IsthmusError.self) {
            try await Client(connecting: "ipc:///nonexistent/scheduler.ipc")
        }
        #expect("\(try #require(error))".contains("/nonexistent/scheduler.ipc"))
        let keys = await #expect(throws: IsthmusError.self) {
            try await Client(connecting: "tcp://localhost:1")
        }
        #expect("\(try #require(keys))".contains("client.key"))
        await #expect(throws: IsthmusError.self) { try await Client(connecting: "http://localhost") }
    }
}

extension Result {
    fileprivate var failure: Failure? { if case .failure(let error) = self { error } else { nil } }
}
