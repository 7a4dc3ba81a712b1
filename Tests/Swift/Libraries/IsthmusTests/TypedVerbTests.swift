import Foundation
import Isthmus
import IsthmusLifecycle
import TestSupport
import TestTraits
import Testing

/// Each verb takes a typed call, and tasks, steps and jobs are its arguments.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct TypedVerbTests {
    private static let shared = Result { try IsthmusService.depot() }
    private static let add = SwiftFunction<(Int, Int) -> Int>("add")
    private static let charge = SwiftFunction<(Int) -> Int>("chargeCard")

    private let client: Client

    init() async throws { client = try await Self.shared.get().started().client }

    private func all<Value>(_ values: RemoteValues<Value>) async throws -> [Value] {
        var found: [Value] = []
        for try await value in values { found.append(value) }
        return found
    }

    @Test func `A job and a task are arguments of each other`() async throws {
        let task = try await client.submit(Depot.invoice(order: 2))
        let job = try await client.enqueue(Depot.revenue(invoices: [task], discount: 1.0))
        let later = try await client.enqueue(Depot.revenue(invoices: [task, task], discount: job))
        #expect(try await later.result() == 6)
        #expect(try await client.submit(Depot.revenue(invoices: [task], discount: job)).value == 1)
        let sum = try await client.enqueue(Self.add(1, 2))
        #expect(try await client.submit(Self.add(sum, sum)).value == 6)
    }

    @Test func `A call throws the error of the job that it takes`() async throws {
        let failing = try await client.enqueue(Depot.succeedAt(attempt: 2))
        let error = await #expect(throws: IsthmusError.self) {
            try await client.enqueue(Depot.invoice(order: failing))
        }
        #expect(error?.pythonException?.type == "ConnectionError")
    }

    @Test func `A step gets the value of another as Python has made it, also when the job runs again`()
        async throws
    {
        let call = SwiftFunction<() -> String>("stepsAsArguments")()
        let job = try await client.enqueue(call, retries: .init(1, backoff: .milliseconds(1)))
        #expect(try await job.result() == "2027-01-02 42")
        #expect(try await job.status().attempt == 2)
    }

    @Test(arguments: [(101, "over 100"), (-1, "Hidden")])
    func `A Codable error keeps its type through a step, a task and a map`(amount: Int, caught: String)
        async throws
    {
        let job = try await client.enqueue(SwiftFunction<(Int) -> String>("declinedStep")(amount))
        #expect(try await job.result() == [caught, caught, caught].joined(separator: ", "))
    }

    @Test func `An error whose type this program lacks is described`() async throws {
        let error = await #expect(throws: IsthmusError.self) {
            try await client.submit(Self.charge(-1)).value
        }
        #expect(error?.code == .swift && error?.description.contains("Hidden") == true)
    }

    @Test func `A Python exception stays one through a Swift job`() async throws {
        let job = try await client.enqueue(SwiftFunction<() -> Int>("raisingStep")())
        let error = await #expect(throws: IsthmusError.self) { try await job.result() }
        let exception = try #require(error?.pythonException)
        #expect(exception.type == "FileNotFoundError" && exception.isInstance(of: "OSError"))
        #expect(try exception.attribute("filename") == "/nonexistent/order")
        #expect(exception.traceback.contains("Traceback"))
    }

    @Test(arguments: [false, true]) func `A long list of records comes back whole`(isMarked: Bool)
        async throws
    {
        let made = (0..<50).map { Depot.Invoice(order: $0, total: 0.5) }
        let back = try await client.submit(Depot.restock(invoices: made, isMarked: isMarked)).value
        #expect(back == made)
        #expect(try await client.submit(Depot.marks(invoices: back)).value == (isMarked ? 1 : 0))
    }

    @Test func `A map takes typed calls`() async throws {
        let invoices = try await all(client.map({ Depot.invoice(order: $0, price: 2) }, over: 0..<500))
        #expect(invoices.map(\.total) == (0..<500).map { Double($0 * 2) })
        #expect(try await all(client.map(Depot.succeedAt, over: [0, 1])) == [0, 1])
        #expect(try await all(client.map(Depot.succeedAt, over: [Int]())) == [])
        #expect(try await all(client.map(Self.charge, over: 1...3)) == [1, 2, 3])
        let rounding = { (digits: Int) in
            TaskCall(.python("builtins:round"), 1.256, keywords: ["ndigits": digits], as: Double.self)
        }
        #expect(try await all(client.map(rounding, over: [1, 2])) == [1.3, 1.26])
    }

    @Test func `The calls of a map may leave out an argument`() async throws {
        let power = { (modulus: Int?) in
            modulus.map { TaskCall(.python("builtins:pow"), 2, 5, $0, as: Int.self) }
                ?? TaskCall(.python("builtins:pow"), 2, 5, as: Int.self)
        }
        #expect(try await all(client.map(power, over: [nil, 7, 5, nil], chunkSize: 4)) == [32, 4, 2, 32])
    }

    @Test func `A map refuses a call of another function`() async throws {
        let calls = [Self.charge(1), Depot.succeedAt(attempt: 1)]
        var values = client.map({ $0 }, over: calls).makeAsyncIterator()
        #expect(try await values.next() == 1)
        let error = await #expect(throws: IsthmusError.self) { try await values.next() }
        #expect(error?.description.contains("element 1") == true)
    }

    @Test func `A queue is served by a typed function`() async throws {
        let marker = Marker()
        let queue = client.queue(uniqueName(), of: Depot.Note.self)
        try await queue.serve(Depot.write)
        try await queue.put(Depot.Note(text: "tea", path: marker.path))
        try await eventually("it has run") {
            (try? String(contentsOfFile: marker.path, encoding: .utf8)) == "tea"
        }
        let orders = client.queue(uniqueName(), of: Int.self)
        try await orders.serve(Self.charge)
        let error = await #expect(throws: IsthmusError.self) {
            try await orders.serve { Depot.invoice(order: $0) }
        }
        #expect(error?.code == .invalidFunction)
    }

    @Test func `Jobs are updated to a typed function`() async throws {
        let job = try await client.enqueue(Self.charge(7), job: JobOptions(delay: .seconds(3_600)))
        #expect(try await client.findJobs(state: .scheduled).update(to: Self.charge).skipped == [:])
        try await job.update(to: SwiftFunction<(Int) -> Int>("odd"))
        #expect(try await job.status().function.contains("odd"))
    }
}
