import TestSupport
import TestTraits
import Testing

@Suite(.clockless) struct ScenarioTests {
    @Test func thereAreScenarios() { #expect(Scenarios().names.count >= 25) }

    @Test(arguments: Scenarios().names) func scenario(_ name: String) throws {
        var world = ScenarioWorld()
        try Scenarios().check(name) { line in
            let actions = try world.run(line)
            #expect(!actions.joined().contains("VIOLATION"))
            return actions
        }
    }
}
