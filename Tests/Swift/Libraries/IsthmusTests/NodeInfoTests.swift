import Isthmus
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct NodeInfoTests {
    @Test func `A client lists the workers`() async throws {
        let client = try await Build.makeEmbedded()
        #expect(try await client.submit(.swift("add1"), 1).value == 2)
        let nodes = try await client.nodes()
        #expect(nodes.map(\.slots) == [2])
        #expect(nodes.first?.resources["cpu"] == 2)
        #expect(nodes.first?.swiftFunctions.contains("add1") == true)
        #expect(try await !client.expectsNodes())
        await client.close()
    }
}
