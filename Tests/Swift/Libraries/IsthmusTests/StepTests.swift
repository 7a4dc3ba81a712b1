import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// No job gives up an executor of the shared cluster in which another test has left a nested task.
private enum StepCluster {
    private static let started = Task { try await Build.makeEmbedded() }

    static var client: Client { get async throws { try await started.value } }
}

/// A job of `stepJob` in TestFunctions, with the file in which it notes what has run.
private struct Story {
    let file = Marker()
    let job: ClusterJob<DynamicValue>

    init(
        _ name: String, failing: [String] = [], on client: Client? = nil, options: TaskOptions = TaskOptions()
    ) async throws {
        for line in failing { try Data().write(to: URL(filePath: "\(file.path).\(line).fails")) }
        let shared = try await StepCluster.client
        job = try await (client ?? shared).enqueue(.swift("stepJob"), name, file.path, options: options)
    }

    var result: String { get async throws { try await job.result() } }

    var lines: [String] {
        get throws {
            try String(contentsOfFile: file.path, encoding: .utf8).split(separator: "\n").map(String.init)
                .sorted()
        }
    }

    func mend(_ line: String) throws {
        try FileManager.default.removeItem(atPath: "\(file.path).\(line).fails")
    }

    func awaitSleep() async throws {
        try await eventually("it sleeps", within: .seconds(60)) { try await job.status().state == .scheduled }
    }

    func awaitStep(_ name: String) async throws {
        try await eventually("it has reached '\(name)'", within: .seconds(60)) {
            try await job.steps().contains { $0.name == name }
        }
    }

    /// Returns the error of the job.
    func awaitFailure() async throws -> String {
        await #expect(throws: (any Error).self) { try await result }
        let status = try await job.status()
        #expect(status.state == .failed)
        return status.error ?? ""
    }
}

@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct StepTests {
    @Test func `A job sleeps without a task, and no catch or finished step runs for that`() async throws {
        let order = try await Story("order")
        try await order.awaitSleep()
        let steps = try await order.job.steps()
        #expect(steps.map(\.name) == ["charge", "route", "cool off"])
        #expect(steps.map(\.state) == [.succeeded, .succeeded, .scheduled])
        #expect(steps.map(\.function) == ["note", "swift:noteStep", nil])
        #expect(try #require(steps.first?.ended) >= steps[0].started)
        #expect(try await order.job.runNow())
        #expect(try await order.result == "[1, 1, 1]")
        #expect(try order.lines == ["charge", "job", "job", "route", "ship"])
        #expect(try await order.job.details().errors.isEmpty)
    }

    @Test func `A sleep gives up the process when the step beside it has ended, without its defer`()
        async throws
    {
        let story = try await Story("group")
        for name in ["pause", "beside"] { try await story.awaitStep(name) }
        #expect(try await story.job.status().state == .running)
        try await StepCluster.client.event(story.file.path).set()
        try await story.awaitSleep()
        try await story.job.runNow()
        #expect(try await story.result == "11")
        #expect(try story.lines == ["deferred", "job", "job"])
    }

    @Test func `Jobs that share a process give it up too`() async throws {
        var orders: [Story] = []
        for _ in 0..<3 { orders.append(try await Story("order", options: TaskOptions(concurrency: 4))) }
        for order in orders { try await order.awaitSleep() }
        for order in orders {
            try await order.job.runNow()
            #expect(try await order.result == "[1, 1, 1]")
            #expect(try order.lines == ["charge", "job", "job", "route", "ship"])
        }
    }

    @Test(arguments: ["kept", "locked", "holding"])
    func `A job keeps its process if it asks to, and for a lock or a message`(name: String) async throws {
        let story = try await Story(name)
        try await story.awaitStep("pause")
        #expect(try await story.job.runNow())
        #expect(try await story.result == "held")
        #expect(try story.lines == ["job"])
    }

    @Test(arguments: ["two steps", "a timer", "a group", "async let"])
    func `A race ends in the same way when the job runs again`(name: String) async throws {
        let story = try await Story(name)
        try await story.awaitSleep()
        try await story.job.runNow()
        let line = try await "result \(story.result)"
        #expect(try story.lines.filter { $0.hasPrefix("result") } == [line, line])
    }

    @Test func `A job does not wait for a sleep that has lost a race`() async throws {
        #expect(try await Story("a sleep").result == "quick")
    }

    @Test func `A job that takes another way fails before the new step starts`() async throws {
        let story = try await Story("branch")
        try await story.awaitSleep()
        try await story.job.runNow()
        #expect(try await story.awaitFailure().contains("'ship'"))
        #expect(try story.lines == ["job", "job", "ship"])
    }

    @Test func `A job that has undone its steps goes on only by force`() async throws {
        let story = try await Story("saga", failing: ["pay"])
        #expect(try await story.awaitFailure().contains("no pay"))
        try story.mend("pay")
        let refusal = await #expect(throws: ServiceError.self) { try await story.job.retry() }
        #expect(refusal?.message.contains("anew") == true)
        try await story.job.retry(force: true)
        #expect(try await story.result == "2")
    }

    @Test func `An acknowledgement counts only with the outcome of its step`() async throws {
        let story = try await Story("message")
        try await StepCluster.client.queue(story.file.path, of: Int.self).put(7)
        #expect(try await story.result == "7")
        #expect(try story.lines == ["job", "taken", "taken"])
    }

    @Test func `The order of dictionaries and sets does not count in another process`() async throws {
        let story = try await Story("unordered")
        try await story.awaitSleep()
        try await story.job.runNow()
        #expect(try await story.result == "3")
    }

    @Test func `A retry goes on at the failed step, or begins anew with other ids`() async throws {
        let story = try await Story("retry", failing: ["second"])
        #expect(try await story.awaitFailure().contains("no second"))
        let before = try await story.job.steps()
        #expect(before.last?.attempt == 2 && before.last?.error?.contains("no second") == true)
        try await story.job.retry()
        _ = try await story.awaitFailure()
        #expect(try await story.job.steps().map(\.id) == before.map(\.id))
        #expect(try story.lines.count { $0 == "first" } == 1)
        try story.mend("second")
        try await story.job.retry(anew: true)
        let id = try await story.result
        #expect(id.count == 32 && id != before[0].id)
        #expect(try story.lines.count { $0 == "first" } == 2)
    }

    @Test func `A retry keeps the error after which the job has gone on`() async throws {
        let story = try await Story("fallback", failing: ["card", "mail"])
        #expect(try await story.awaitFailure().contains("no mail"))
        for line in ["card", "mail"] { try story.mend(line) }
        try await story.job.retry()
        #expect(try await story.result == "invoice")
    }

    @Test func `A job fails with the error of a step that it has not read`() async throws {
        #expect(try await Story("unread").awaitFailure().contains("ValueError"))
    }

    @Test func `A repeated name or other arguments fail the job, whatever it catches`() async throws {
        let twice = try await Story("twice")
        #expect(try await twice.awaitFailure().contains("two steps with the name 'same'"))
        let changed = try await Story("changed")
        try await changed.awaitSleep()
        try await changed.job.runNow()
        let error = try await changed.awaitFailure()
        #expect(error.contains("the step 'varying'") && error.contains("argument 2"))
        #expect(try changed.lines == ["job", "job", "run 1"])
    }

    @Test(arguments: [
        "in a step", "in a sleep", "in its own wait", "while it computes", "in a loop that checks",
    ])
    func `A cancelled job runs the steps in its catch, and no others`(place: String) async throws {
        let story = try await Story("cancelled \(place)", options: TaskOptions(grace: .seconds(60)))
        try await story.awaitStep("reserve")
        try await eventually("it is ready", within: .seconds(60)) { try story.lines.contains("ready") }
        if place == "in a sleep" { try await story.awaitSleep() }
        try await story.job.cancel()
        await #expect(throws: IsthmusError.self) { try await story.result }
        #expect(try await story.job.status().state == .cancelled)
        #expect(try story.lines.filter { $0 != "job" && $0 != "ready" } == ["release", "reserve", "sorry"])
    }

    @Test(arguments: ["in a long call", "in a loop that checks its task"])
    func `A job that misses its interruption cleans up later, or says why not`(place: String) async throws {
        let isKilled = place == "in a long call"
        let options = TaskOptions(grace: .seconds(isKilled ? 1 : 60))
        let story = try await Story("cancelled \(place)", options: options)
        try await story.awaitStep("reserve")
        try await eventually("it is ready", within: .seconds(60)) { try story.lines.contains("ready") }
        try await story.job.cancel()
        await #expect(throws: IsthmusError.self) { try await story.result }
        let error = try await story.job.status().error ?? ""
        #expect(try story.lines.contains("release") == isKilled)
        #expect(error.contains("its step 'release' did not run") != isKilled)
    }

    @Test(arguments: ["in a step", "in a sleep"])
    func `A job can be cancelled without its cleanup`(place: String) async throws {
        let story = try await Story("cancelled \(place)")
        if place == "in a sleep" {
            try await story.awaitSleep()
        } else {
            try await story.awaitStep("blocked")
        }
        try await story.job.cancel(cleanUp: false)
        await #expect(throws: IsthmusError.self) { try await story.result }
        #expect(try await story.job.steps().map(\.state) == [.succeeded, .cancelled])
    }

    @Test func `Arguments and values may be larger than one call`() async throws {
        #expect(try await Story("large").result == "true")
    }

    @Test func `The Python steps of a Swift job have the modules of its client`() async throws {
        let folder = NSTemporaryDirectory() + "/" + uniqueName()
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try Data("def answer(): return 'tea'".utf8).write(to: URL(filePath: folder + "/step_module.py"))
        let client = try await Client(
            connecting: StepCluster.client.address, pythonModules: [folder + "/step_module.py"])
        let story = try await Story("module", on: client)
        await client.close()
        #expect(try await StepCluster.client.job(story.job.id).result(as: String.self) == "tea")
    }

    @Test func `A job has the large files of its client`() async throws {
        let folder = NSTemporaryDirectory() + "/" + uniqueName()
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let module = folder + "/weights.py"
        let source = "def size(): return len('\(String(repeating: "w", count: 9 << 20))')"
        try Data(source.utf8).write(to: URL(filePath: module))
        let client = try await Client(connecting: StepCluster.client.address, pythonModules: [module])
        let job = try await client.enqueue(.python("weights:size"))
        #expect(try await job.result(as: Int.self) == 9 << 20)
        await client.close()
    }

    @Test func `Only a job has steps`() async throws {
        #expect(try await serviceCode { try await Steps.sleep("outside", for: .zero) } == .invalid)
        #expect(try await serviceCode { try await Steps.id() } == .invalid)
        let file = Marker()
        let task = try await StepCluster.client.submit(
            .swift("stepJob"), "order", file.path, as: String.self)
        let error = await #expect(throws: IsthmusError.self) { try await task.value }
        #expect("\(try #require(error))".contains("only the function of a job can have steps"))
    }
}
