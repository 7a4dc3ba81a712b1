// A short program that its seed draws. It creates, uses, cancels, drops and closes handles of every kind, and
// then ends. It prints each step, and exits with 1 after a wrong value or an error without a cause.
// benchmarks/soak/programs.py runs it.

import Isthmus

var registry = TaskRegistry()
registry.register(Names.double) { number in 2 * number }
registry.register(Names.count) { start in
    AsyncStream { continuation in
        for number in start..<start + 3 { continuation.yield(number) }
        continuation.finish()
    }
}
registry.register(Names.doubler) {
    Doubler()
} methods: { actor in
    actor.method(Names.double) { (_: isolated Doubler, number: Int) in 2 * number }
}
registry.register(Names.twoSteps) { isSwift, number in
    let call = isSwift ? swiftDouble : pythonDouble
    return try await Steps.run("second", call(TaskArgument(Steps.start("first", call(TaskArgument(number))))))
}
await registry.serveIfExecutor()

guard CommandLine.arguments.count == 2, let seed = UInt64(CommandLine.arguments[1]) else {
    fail("usage: RandomPrograms SEED")
}
var random = SeededRandom(seed)
// What one client leaves behind must not harm the next.
for _ in 0..<Int.random(in: 1...2, using: &random) {
    // So a run of consecutive seeds uses every kind.
    try await Round(beginningWith: Kind.allCases[Int(seed % UInt64(Kind.allCases.count))], &random).play()
}
say("ended")
