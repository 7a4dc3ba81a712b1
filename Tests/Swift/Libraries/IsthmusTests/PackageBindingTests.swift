import Foundation
import Isthmus
import TestTraits
import Testing

/// Calls through Generated/Zoo.swift.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PackageBindingTests {
    private let client: Client
    private let zoo: Zoo

    init() async throws {
        client = try await BindingTests.started.value
        zoo = Zoo(client)
    }

    private func failure(_ body: () async throws -> Void) async -> String {
        await #expect(throws: IsthmusError.self) { try await body() }.map { "\($0)" } ?? ""
    }

    @Test func `A module has one state, which only a task does not see`() async throws {
        try await zoo.setGreeting("hallo")
        #expect(try await zoo.greet(whom: "du") == "hallo du")
        #expect(try await zoo.greet(whom: "you", options: TaskOptions()) == "hello you")
        #expect(try await Zoo(client, options: TaskOptions()).greet(whom: "you") == "hello you")
    }

    @Test func `An instance is an actor only on request`() async throws {
        let (near, far) = try await (Zoo.Gate(client), Zoo.Gate(client, options: ActorOptions()))
        for gate in [near, far] { #expect(try await gate.count(end: 3).reduce(0) { $0 + $1 } == 3) }
        let stream: RemoteStream<Int> = try await far.count(end: 1)
        stream.cancel()
        try await far.actor.close()
        #expect(await failure { _ = try near.actor }.contains("ActorOptions()"))
    }

    @Test func `An instance is one object as an argument, a field and a result`() async throws {
        let dog: Zoo.Dog = try await Zoo.Dog.named(client, name: "Rex")
        let same = try await Zoo.Pen(client, animals: [dog]).animals()[0]
        try await same.setToys(["ball"])
        #expect(try await dog.object[attribute: "toys"].repr() == "{'ball'}")
        let isSame = try await same == dog
        #expect(isSame)
        #expect(try await same.cast(to: Zoo.Dog.self) != nil)
        #expect(try await same.cast(to: Zoo.Pen.self) == nil)
        #expect(try await zoo.visit(animal: dog).with { try await $0.name() } == "Rex")
        let other = try await Zoo.Dog(client, name: "Fido")
        let longest = try await zoo.best(things: [other, dog]) { try await $0.name().count }
        #expect(try await longest.name() == "Rex again")
        #expect(try await zoo.best(things: [1, -2], key: client.python[dynamicMember: "abs"]) == -2)
    }

    @Test func `A record keeps its subclass`() async throws {
        let ticket = try await zoo.stamp(ticket: zoo.stamp(ticket: Zoo.Pass(price: 1, days: 2)))
        #expect(try await ticket.cast(to: Zoo.PassObject.self)?.days() == 2)
        #expect(try await Zoo.TicketObject(copying: .init(price: 3), client).repr() == "Ticket(price=3)")
    }

    @Test func `A union keeps its case, and a result that does not fit throws`() async throws {
        #expect(try await zoo.show(what: ["c": 1, "a": 2, "b": 3]) == "{'c': 1, 'a': 2, 'b': 3}")
        #expect(try await zoo.show(what: .tuple((1, 2))) == "(1, 2)")
        let (fast, number) = (zoo.fast, 2)
        #expect(try await [fast.text(1), fast.text(1.0), fast.text(number)] == ["1", "1.0", "2"])
        let found = try await zoo.find(names: ["cat", "dog"])
        let dogs = found.filter { if case .dog? = $0.value { true } else { false } }
        #expect(found.count == 2 && Array(dogs.keys) == ["dog"])
        #expect(await failure { try await zoo.find(names: ["wrong"]) }.contains("Animal or Dog, found int 1"))
    }

    @Test func `A literal keeps its order, and a dictionary is sorted`() async throws {
        for options in [nil, TaskOptions()] {
            let found = try await zoo.fast.counts(["b": 0, "a": 2, "b": 1], options: options)
            #expect(found == "{'b': 1, 'a': 2}")
        }
        let mixed = try await zoo.fast.table(entries: ["b": 1, "c": [true], "a": 2.0])
        #expect(mixed == "{'b': 1, 'c': [True], 'a': 2.0}")
        #expect(try await zoo.fast.table(entries: [:]) == "{}")
        let entries = ["e": 1, "d": 2, "c": 3, "b": 4, "a": 5]
        let sorted = "{'a': 5, 'b': 4, 'c': 3, 'd': 2, 'e': 1}"
        #expect(try await zoo.fast.counts(entries, options: TaskOptions()) == sorted)
        #expect(try await zoo.fast.table(entries: entries) == sorted)
        #expect(try await zoo.fast.table(entries: ["in": entries]) == "{'in': \(sorted)}")
    }

    @Test func `A closure is a plain function if an overload takes one`() async throws {
        #expect(try await zoo.fast.watch(sink: {}) == false)
    }

    @Test func `A stub gives types, overloads and the forms of arguments`() async throws {
        let order = try await zoo.fast.describe(.init(sizes: [1], note: nil))
        #expect(order == "{'sizes': frozenset({1}), 'note': None}")
        #expect(try await zoo.fast.describe(.init()) == "{}")
        #expect(try await zoo.fast.read() == "a")
        #expect(try await zoo.fast.read(raw: true) == .data(Data([97])))
        #expect(try await zoo.fast.position(1, start: 1) == 2)
        #expect(await failure { try await zoo.fast.position(1, stop: 1) }.contains("by position"))
    }
}
