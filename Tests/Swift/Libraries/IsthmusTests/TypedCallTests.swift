import Foundation
import Isthmus
import IsthmusLifecycle
import TestSupport
import TestTraits
import Testing

extension IsthmusService {
    /// A service with the folder `python`, from which the plugin generates `Depot`.
    static func depot() throws -> IsthmusService {
        let functions = try Build.product("TestFunctions")
        return IsthmusService(
            .embedded(Depot.self, slots: 2, state: ":memory:") {
                $0.cluster.shutdownGrace = .zero
                $0.cluster.python = Build.python
                $0.cluster.binary = Build.binary
                $0.cluster.swiftExecutable = functions
            })
    }
}

/// Tasks, streams, jobs and schedules of generated calls. The suite shares a service as a user's suite does.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct TypedCallTests {
    private static let shared = Result { try IsthmusService.depot() }

    private let python: IsthmusService

    init() async throws { python = try await Self.shared.get().started() }

    @Test func `A task has the type of its function, and is an argument of the next one`() async throws {
        let first = try await python.submit(Depot.invoice(order: 2))
        let second = try await python.client.submit(Depot.invoice(order: 3, price: 10))
        let revenue = try await python.submit(Depot.revenue(invoices: [first, second], discount: 1.5))
        #expect(try await revenue.value == 33.5)
        #expect(try await first.value.total == 5)

        let marker = Marker()
        _ = try await python.submit(Depot.note(invoice: second, path: marker.path)).value
        #expect(try String(contentsOfFile: marker.path, encoding: .utf8) == "3")
    }

    @Test func `A generator is a stream of its items`() async throws {
        var totals: [Double] = []
        for try await line in try await python.stream(Depot.lines(count: 3)) { totals.append(line.total) }
        #expect(totals == [0, 2.5, 5])
    }

    @Test func `A module finds the files beside it`() async throws {
        #expect(try await python.submit(Depot.greeting()).value == "hello")
    }

    @Test func `A job is retried, and another client finds it with its type`() async throws {
        let retries = TaskOptions.Retries(2, backoff: .milliseconds(1))
        #expect(try await python.enqueue(Depot.succeedAt(attempt: 3), retries: retries).result() == 3)
        let failing = try await python.enqueue(
            Depot.succeedAt(attempt: 4), options: TaskOptions(retries: retries))
        let error = await #expect(throws: IsthmusError.self) { try await failing.result() }
        #expect(error?.pythonException?.type == "ConnectionError")
        #expect(try await failing.status().attempt == 3)

        let id = try await python.enqueue(Depot.invoice(order: 7)).id
        try await withClient(.connect(python.client.address)) { other in
            let invoice = try await other.job(id, as: Depot.Invoice.self).result()
            #expect(invoice.total == 17.5)
            let wrong = await #expect(throws: IsthmusError.self) {
                try await other.job(id, as: String.self).result()
            }
            #expect(wrong?.code == .resultNotDecodable)
        }
    }

    @Test func `A job has a delay and a key`() async throws {
        let rules = JobOptions(delay: .seconds(3600), key: "invoice-8")
        let job = try await python.enqueue(Depot.invoice(order: 8), retries: 1, job: rules)
        #expect(try await python.enqueue(Depot.invoice(order: 9), job: rules).id == job.id)
        #expect(try await job.status().state == .scheduled)
        _ = try await job.runNow()
        #expect(try await job.result().order == 8)
    }

    @Test func `A schedule builds its arguments from the hints`() async throws {
        let marker = Marker()
        let schedule = try await python.schedule(
            "notes", .every(.seconds(3600)), Depot.note(invoice: .init(order: 9, total: 1), path: marker.path)
        )
        try await schedule.runNow()
        try await eventually("it has run") {
            (try? String(contentsOfFile: marker.path, encoding: .utf8)) == "9"
        }
        #expect(try await schedule.remove())
    }

    @Test func `A Swift function is called by its typed name`() async throws {
        let answer = SwiftFunction<() -> Int>("answer")
        let add = SwiftFunction<(Int, Int) -> Int>("add")
        let sum = try await python.submit(add(python.submit(answer()), 1))
        #expect(try await python.submit(Depot.invoice(order: sum)).value.order == 43)
        #expect(try await python.enqueue(add(2, 3)).result() == 5)
        let latest = JobOptions(delay: .seconds(3_600), key: uniqueName(), replaces: true)
        let replaced = try await python.enqueue(add(1, 1), job: latest)
        #expect(try await python.enqueue(add(2, 2), job: latest).runNow())
        #expect(try await replaced.result() == 4)
    }

    @Test func `One catch gives each failure its status`() async throws {
        func status(_ body: () async throws -> some Any) async throws -> Int {
            do { _ = try await body() } catch let error as any IsthmusFailure { return error.httpStatus }
            return 200
        }
        let sleep = TaskCall(.python("time:sleep"), 3600, as: Int.self)
        let slow = try await python.submit(sleep, options: TaskOptions(timeout: .milliseconds(10)))
        #expect(try await status { try await python.submit(Depot.invoice(order: slow)).value } == 504)
        #expect(try await status { try await slow.value } == 504)
        #expect(try await status { try await python.submit(Depot.succeedAt(attempt: 2)).value } == 500)
        #expect(try await status { try await python.job("unknown", as: Int.self).result() } == 404)
        let job = try await python.enqueue(sleep)
        #expect(try await status { try await job.result(timeout: .milliseconds(1)) } == 504)
        try await job.cancel()
    }

    @Test func `A call without bindings has keywords, and names a bad argument`() async throws {
        let rounded = TaskCall(.python("builtins:round"), 1.26, keywords: ["ndigits": 1], as: Double.self)
        #expect(try await python.submit(rounded).value == 1.3)
        let twice: TaskCall<Int> = PythonBinding("f", [.pass(1, as: "a"), .all(["a": 2])]).call(in: "depot")
        let error = await #expect(throws: IsthmusError.self) { try await python.submit(twice) }
        #expect(error?.description == "argument a cannot be sent: it is given twice")
    }

    @Test func `A missing folder, or a second module of one name, is refused before a cluster starts`() async
    {
        enum Missing: PythonProject { static let pythonFolder = "/nonexistent/python" }
        let missing = await #expect(throws: IsthmusError.self) {
            try await IsthmusService(.embedded(Missing.self)).started()
        }
        #expect(missing?.description.contains("/nonexistent/python cannot be read") == true)
        let twice = await #expect(throws: IsthmusError.self) {
            try await Client(
                configuration: .embedded(Depot.self) { $0.pythonModules = [Depot.pythonFolder + "/depot.py"] }
            )
        }
        #expect(twice?.description.contains("has a module with that name") == true)
    }
}
