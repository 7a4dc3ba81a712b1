import Foundation
import Isthmus
import IsthmusLifecycle

struct Declined: Error, Codable {
    let reason: String
}

/// A private type has no name by which another process could find it.
private struct Hidden: Error, Codable {}

private let charge = SwiftFunction<(Int) -> Int>("chargeCard")

private func python<Value>(_ body: String, _ arguments: TaskArgument..., as: Value.Type) -> TaskCall<Value> {
    let function = TaskFunction.python(source: "import datetime\ndef f(values): return \(body)", name: "f")
    return TaskCall(function, arguments)
}

/// As in a server, whose executors have its globals, but never start its service.
private let classifier: ActorPool<Int> = IsthmusService(.embedded())
    .pool(
        PythonBinding("Classifier", [.pass("v1"), .pass(5, as: "size")])
            .constructor(in: "depot", batching: ["classify": 4]), size: 1, file: "IsthmusTests/")

/// Jobs whose steps take other steps and throw errors of their own.
func registerTypedSteps(in registry: inout TaskRegistry) {
    registry.register(charge) { amount in
        if amount < 0 { throw Hidden() }
        if amount > 100 { throw Declined(reason: "over \(100)") }
        return amount
    }
    registry.register("stepsAsArguments") { () async throws -> String in
        let time = try await Steps.start(
            "time", python("datetime.datetime.fromisoformat('2027-01-02T00:30+01:00')", as: Date.self))
        let amount = try await Steps.start("amount", charge(40))
        let task = try await TaskContext.current!.submit(charge(2))
        let charged = try await Steps.start("charge", charge(amount))
        let arguments = (TaskArgument(time), TaskArgument(charged), TaskArgument(task))
        let show = python(
            "f'{values[0].date()} {sum(values[1:])}'", arguments.0, arguments.1, arguments.2, as: String.self)
        let text = try await Steps.run("show", show)
        // The second attempt compares these calls with the recorded ones.
        if TaskContext.current?.attempt == 1 { throw Hidden() }
        return text
    }
    registry.register("declinedStep") { (amount: Int) async throws -> String in
        let client = try await TaskContext.current!.client
        var caught: [String] = []
        let ways: [() async throws -> Void] = [
            { try await Steps.run("charge", charge(amount)) },
            { _ = try await client.submit(charge(amount)).value },
            { for try await _ in client.map(charge, over: [amount]) {} },
        ]
        for way in ways {
            do { try await way() } catch let error as Declined {
                caught.append(error.reason)
            } catch IsthmusError.swift(let failure) { caught.append(failure.type) }
        }
        return caught.joined(separator: ", ")
    }
    registry.register("poolSteps") { () async throws -> [String] in
        struct Label: Decodable { let text: String }
        let classify = PythonBinding("classify", [.pass(["order": 5, "total": 0])])
        let label: Label = try await Steps.run("classify", classify.call(in: classifier))
        return [label.text, try await PythonBinding("version", []).value(String.self, in: classifier, nil)]
    }
    registry.register("raisingStep") { () async throws -> Int in
        try await Steps.run("open", python("open('/nonexistent/order')", as: Int.self))
    }
}
