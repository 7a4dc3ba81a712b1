import TestSupport
import TestTraits
import Testing

@Suite(.clockless) struct ScenarioTests {
    @Test func thereAreScenarios() { #expect(Scenarios().names.count >= 15) }

    @Test(arguments: Scenarios().names) func scenario(_ name: String) throws {
        var world: ScenarioWorld?
        try Scenarios().check(name) { line in
            if line.hasPrefix("worker ") { world = try ScenarioWorld(line) }
            guard world != nil else { throw ScenarioError("a story begins with the command worker") }
            return try world!.run(line)
        }
    }
}
