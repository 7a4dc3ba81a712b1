// A short program that its seed draws. It creates, uses, cancels, drops and closes handles of every kind, and
// then ends. It prints each step, and exits with 1 after a wrong value or an error without a cause.
// benchmarks/soak/programs.py runs it.

import Isthmus

actor Doubler {}

var registry = TaskRegistry()
registry.register("double") { (number: Int) in 2 * number }
registry.registerActor("Doubler") {
    Doubler()
} methods: { actor in
    actor.method("double") { (_: isolated Doubler, number: Int) in 2 * number }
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
