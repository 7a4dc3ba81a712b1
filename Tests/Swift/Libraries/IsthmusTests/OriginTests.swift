import Foundation
import Isthmus
import TestTraits
import Testing
import Wire

/// Records go to Swift and back, through the bindings of ledger.py and random_records.py.
@Suite(
    .exclusive, .timeLimit(.minutes(3)), .needs(.cluster),
    .needs(.packages("numpy", "pandas", "pydantic")))
struct OriginTests {
    /// Calls run in the interpreter, or as tasks.
    private static let ways = [nil, TaskOptions()]
    private let client: Client
    private let ledger: Ledger

    init() async throws {
        client = try await BindingTests.started.value
        ledger = Ledger(client)
    }

    private func differences(
        _ options: TaskOptions? = nil, after change: (inout Ledger.Invoice) -> Void
    ) async throws -> [String] {
        var invoice = try await ledger.invoice(options: options)
        change(&invoice)
        return try await ledger.differences(value: invoice, options: options)
    }

    @Test(arguments: ways) func `A record comes back as it was`(options: TaskOptions?) async throws {
        #expect(try await differences(options) { _ in } == [])
        #expect(
            try await differences(options) { ($0.cents, $0.ranks, $0.sent) = (250, $0.ranks, $0.sent) } == [])
        #expect(try await differences(options) { $0.note = "<" } == ["note: '&lt;'"])
    }

    @Test func `An item of a stream comes back as it was`() async throws {
        var found: [[String]] = []
        for try await invoice in try await ledger.invoices(options: TaskOptions()) {
            found.append(try await ledger.differences(value: invoice))
        }
        for try await invoice in try await ledger.invoices() {
            found.append(try await ledger.differences(value: invoice))
        }
        #expect(found == [[], []])
    }

    @Test func `A record comes back through a job and through a Swift function`() async throws {
        let made = try await client.submit(.python("ledger:invoice"), as: Ledger.Invoice.self).value
        let check = TaskCall<[String]>(.python("ledger:differences", hints: true), made)
        #expect(try await client.enqueue(check).result() == [])
        // What a Swift function does with its argument and its result.
        let sent = try NeutralValue(encoding: made, dependencies: NeutralDependencies(forSwift: true))
        let received = try NeutralValue(result: .array(sent.encoded())).decoded(as: Ledger.Invoice.self)
        #expect(try await ledger.differences(value: received) == [])
    }

    @Test func `A record comes back through a queue, a topic and the cache`() async throws {
        let queue = client.queue("invoices", of: Ledger.Invoice.self)
        let cache = try await client.cache("invoices", of: Ledger.Invoice.self)
        let topic = client.topic("invoices", of: Ledger.Invoice.self)
        var subscription = try await topic.subscribe().makeAsyncIterator()
        let made = try await ledger.invoice()
        try await ledger.sendInvoice(name: "invoices")
        try await queue.put(made)
        try await cache.put("from Swift", made)
        try await topic.publish(made)
        var received = [try await subscription.next()]
        for key in ["from Python", "from Swift"] {
            let message = try await queue.get(timeout: .seconds(30))
            message.ack()
            received += [message.value, try await cache.get(key)]
        }
        for invoice in received { #expect(try await ledger.differences(value: #require(invoice)) == []) }
        try await queue.put(made)
        #expect(try await ledger.takeFields(name: "invoices") == ["dict 250", "dict 250"])
    }

    @Test func `A served function gets the record that Swift has put into its queue`() async throws {
        let queue = client.queue("served invoices", of: Ledger.Invoice.self)
        try await queue.serve(.python("ledger:report", hints: true))
        var invoice = try await ledger.invoice()
        invoice.note = "<"
        try await queue.put(invoice)
        let reports = client.queue("ledger differences", of: [String].self)
        #expect(try await reports.get(timeout: .seconds(30)).value == ["note: '&lt;'"])
        try await queue.delete()
    }

    @Test func `A model that is a handle gets only the fields that Swift has given`() async throws {
        let cleared = try await Ledger.Quota(client, size: 1, owner: nil)
        #expect(try await ledger.givenFields(quota: cleared) == ["owner", "size"])
        #expect(try await ledger.givenFields(quota: Ledger.Quota(client, size: 1)) == ["size"])
    }

    @Test func `An assigned field is validated once, and keeps what Swift cannot express`() async throws {
        #expect(try await differences { $0.cents = 3 } == ["cents: 300", "euros: 3.0"])
        #expect(try await differences { $0.copies = 2 } == ["copies: 2", "unset: []"])
        #expect(try await differences { $0.title.root = "<" } == ["title: Title(root='&lt;')"])
        #expect(try await differences { $0.ranks["b"] = 3 } == ["ranks: {'z': 1, 'a': 2, 'b': 3}"])
        #expect(try await differences { $0.recent[0] = 7 } == ["recent: deque([7, 2], maxlen=2)"])
        #expect(try await differences { $0.paid += 60 } == ["paid: datetime.datetime(2024, 3, 1, 0, 31)"])
        #expect(try await differences { $0.sent += 60 }.first?.contains("3, 1, 0, 31, tzinfo") == true)
        #expect(try await differences { $0.reminder = "10:00" } == ["reminder: datetime.time(10, 0)"])
        #expect(try await differences { $0.token = "new" } == ["secret: 'new'"])
        #expect(try await differences { $0.extraFields["room"] = .int(4) } == ["room: 4"])
        #expect(try await differences { $0.extraFields = [:] } == ["desk: None"])
        #expect(try await differences { $0.fees[0].label = "a" } == ["fees: [Fee(amount=119, label='a')]"])
        #expect(try await differences { $0.taxed.label = "a" } == ["taxed: Taxed(amount=119, label='a')"])
        #expect(try await differences { $0.taxed.amount = 1 } == ["taxed: Taxed(amount=20, label='')"])
    }

    @Test func `A field that fails its validation is an error`() async throws {
        let changes: [String: (inout Ledger.Invoice) -> Void] = [
            "note": { $0.note = String(repeating: "a", count: 21) }, "link": { $0.link = "nowhere" },
            "taxed": { $0.taxed.label = "forbidden" },
        ]
        for (field, change) in changes {
            let error = await #expect(throws: IsthmusError.self) { try await differences(after: change) }
            #expect(error?.pythonException?.message.contains(field) == true)
        }
    }

    @Test func `What cannot be kept is an error that names it`() async throws {
        let session = try await ledger.session()
        let error = await #expect(throws: IsthmusError.self) { try await ledger.userOf(session: session) }
        #expect(error?.pythonException?.message.contains("Session._lock cannot be pickled") == true)
        #expect(try await ledger.userOf(session: .init(user: session.user)) == "Ann")
    }

    @Test(arguments: ways) func `A model inside another is validated once`(options: TaskOptions?) async throws
    {
        #expect(try await ledger.showPage(page: .init(items: [.init(amount: 100)])) == "[119] 20 ")
        var page = try await ledger.page(options: options)
        page.pageSize = 5
        page.items.append(.init(amount: 1))
        #expect(try await ledger.showPage(page: page) == "[119, 20] 5 ")
    }

    @Test(arguments: ways) func `Extra items and subclasses are kept`(options: TaskOptions?) async throws {
        for (isExact, shelf) in [(true, "3"), (false, "(3, 4)")] {
            var row = try await ledger.row(isExact: isExact, options: options)
            row.name = "milk"
            let wanted = "{'ranks': {'z': 1, 'a': 2}, 'name': 'milk', 'shelf': \(shelf)}"
            #expect(try await ledger.showRow(row: row, options: options) == wanted)
        }
        var query = try await client.submit(.python("ledger:query"), as: Ledger.Query.self).value
        query.limit = 3
        let wanted = "_LaterQuery(text='tea', limit=3, offset=5, language='fr')"
        #expect(try await client.submit(.python("ledger:show_query", hints: true), query).value == wanted)
    }

    @Test func `JSON is read as pydantic reads it, and shows no origin or secret`() async throws {
        func read<Value: Decodable>(_ text: String) throws -> Value {
            try JSONDecoder().decode(Value.self, from: Data(text.utf8))
        }
        let page: Ledger.PageOfFee = try read(#"{"items": [], "pageSize": 5, "links": {"next": "b"}}"#)
        #expect(try await ledger.showPage(page: page) == "[] 5 b")
        let converting = JSONDecoder()
        converting.keyDecodingStrategy = .convertFromSnakeCase
        let snakeCase = Data(#"{"items": [], "page_size": 5, "links": {"next": "b"}}"#.utf8)
        #expect(try converting.decode(Ledger.PageOfFee.self, from: snakeCase) == page)
        struct Person: Decodable {
            let name: String?

            init(from decoder: any Decoder) throws {
                name = try PythonBinding.Reader(decoder).optional("full_name")
            }
        }
        #expect(try converting.decode(Person.self, from: Data(#"{"full_name": "Ann"}"#.utf8)).name == "Ann")
        #expect(try read(#"{"text": "tea"}"#) == Ledger.Query(text: "tea", limit: 10, offset: 5))
        var invoice = try await ledger.invoice()
        #expect(invoice.euros == 2.5 && invoice.token.value == "hidden")
        #expect(Array(invoice.extraFields.keys) == ["desk"])
        let json = String(decoding: try JSONEncoder().encode(invoice), as: UTF8.self)
        #expect(json.contains(#""euros":2.5"#))
        for text in [json, "\(invoice)"] {
            #expect(!text.contains("origin") && !text.contains("hidden") && !text.contains("Ann"))
        }
        invoice.cents = 1
        #expect(invoice.euros == nil)
    }

    @Test func `A struct that keeps no origin refuses a time without a zone`() async throws {
        struct Paid: Decodable { let paid: Date }
        let task = try await client.submit(.python("ledger:invoice"), as: Paid.self)
        let error = await #expect(throws: IsthmusError.self) { try await task.value }
        #expect(error?.description.contains("without a time zone") == true)
    }

    @Test func `Random records come back as they were, apart from the assigned field`() async throws {
        let module = RandomRecords(client)
        try await roundTrip(module.sample0, module.check0)
        try await roundTrip(module.sample1, module.check1)
        try await roundTrip(module.sample2, module.check2)
        try await roundTrip(module.sample3, module.check3)
        try await roundTrip(module.sample4, module.check4)
        try await roundTrip(module.sample5, module.check5)
        try await roundTrip(module.sample6, module.check6)
        try await roundTrip(module.sample7, module.check7)
        try await roundTrip(module.sample8, module.check8)
        try await roundTrip(module.sample9, module.check9)
        try await roundTrip(module.sample10, module.check10)
        try await roundTrip(module.sample11, module.check11)
    }

    private func roundTrip<Record: RandomRecord>(
        _ sample: (Int, TaskOptions?) async throws -> Record,
        _ check: (Record, Int, String, TaskOptions?) async throws -> [String]
    ) async throws {
        for seed in 0..<10 {
            let options = Self.ways[seed % 2]
            let (original, other) = (try await sample(seed, options), try await sample(seed + 100, options))
            let changes: [String: (inout Record) -> Void] = [
                "": { _ in }, "first": { $0.first = other.first }, "second": { $0.second = other.second },
                "third": { $0.third = other.third }, "note": { $0.note = "<&>" },
            ]
            for (field, change) in changes {
                var record = original
                change(&record)
                #expect(
                    try await check(record, seed, field, options) == [], "\(Record.self) \(seed) \(field)")
            }
        }
    }
}

private protocol RandomRecord {
    associatedtype First
    associatedtype Second
    associatedtype Third
    var first: First { get set }
    var second: Second { get set }
    var third: Third { get set }
    var note: String { get set }
}

extension RandomRecords.Kind0: RandomRecord {}
extension RandomRecords.Kind1: RandomRecord {}
extension RandomRecords.Kind2: RandomRecord {}
extension RandomRecords.Kind3: RandomRecord {}
extension RandomRecords.Kind4: RandomRecord {}
extension RandomRecords.Kind5: RandomRecord {}
extension RandomRecords.Kind6: RandomRecord {}
extension RandomRecords.Kind7: RandomRecord {}
extension RandomRecords.Kind8: RandomRecord {}
extension RandomRecords.Kind9: RandomRecord {}
extension RandomRecords.Kind10: RandomRecord {}
extension RandomRecords.Kind11: RandomRecord {}
