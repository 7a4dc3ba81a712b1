import TestSupport
import TestTraits
import Testing

@Suite(.clockless) struct ScenarioTests {
    @Test func thereAreScenarios() { #expect(Scenarios().names.count >= 15) }

    @Test(arguments: Scenarios().names) func scenario(_ name: String) throws {
        var script: SessionScript?
        try Scenarios().check(name) { line in
            if let transcript = try script?.perform(line) { return transcript }
            script = try SessionScript(line)
            return []
        }
    }
}
