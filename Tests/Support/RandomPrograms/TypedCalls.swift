// Each verb with each kind of typed call.

import Isthmus

actor Doubler {}

enum Names {
    static let double = SwiftFunction<(Int) -> Int>("double")
    static let count = SwiftFunction<(Int) -> RemoteStream<Int>>("count")
    static let doubler = SwiftFunction<() -> Doubler>("Doubler")
    static let twoSteps = SwiftFunction<(Bool, Int) -> Int>("twoSteps")
}

/// Doubles a number, or the value of a task, a step, a job or a message.
typealias Doubling = @Sendable (TaskArgument) -> TaskCall<Int>

let pythonDouble: Doubling = { TaskCall(python("double"), $0) }
let swiftDouble: Doubling = { TaskCall(.swift("double"), $0) }

extension Kind {
    /// - Parameter isSwift: the language of the steps; nil for a call that a Swift function cannot make.
    static func verbs(of call: @escaping Doubling, isSwift: Bool?, _ client: Client) -> Handle {
        Handle { number in
            let task = try await client.submit(call(TaskArgument(number)))
            let job = try await client.enqueue(call(TaskArgument(task)))
            expect(try await client.submit(call(TaskArgument(job))).value, 8 * number)
            let later = try await client.enqueue(
                call(TaskArgument(number)), job: JobOptions(delay: .seconds(3_600)))
            try await Task {
                try await later.update(to: call(TaskArgument(0))); try await later.runNow()
            }.value
            expect(try await later.result(), 2 * number)
            for try await value in client.map({ call(TaskArgument($0)) }, over: [number]) {
                expect(value, 2 * number)
            }
            let name = "typed-\(number)"
            let schedule = try await client.schedule(name, .every(.seconds(3_600)), call(TaskArgument(task)))
            expect(try await schedule.runNow().isEmpty, false)
            let queue = client.queue(name, of: Int.self)
            try await queue.serve { call(TaskArgument($0)) }
            _ = try await Task { try await queue.put(number).value }.value
            guard let isSwift else { return }
            expect(try await client.enqueue(Names.twoSteps(isSwift, number)).result(), 4 * number)
        }
    }

    static func poolMethod(_ client: Client) async throws -> Handle {
        let serving = ServingOptions(batching: ["doubles": 4])
        let pool = try await client.actorPool(python("Shop"), size: 1, serving: serving)
        return verbs(of: { PythonBinding("doubles", [.pass($0)]).call(in: pool) }, isSwift: nil, client)
    }

    static func swiftPool(_ client: Client) async throws -> Handle {
        let pool = try await client.pool(Names.doubler(), size: 1)
        return Handle { number in
            expect(try await pool.call(Names.double(number)).value, 2 * number)
        } cancel: {
            try await pool.kill()
        } close: {
            try await pool.close()
        }
    }
}
