import Isthmus
import TestTraits
import Testing

/// Tests/Cluster/swift/test_swift_signatures.py has the errors, which are the same for both clients.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct KeywordTests {
    private struct Item: Codable, Equatable {
        var size = "small"
        var count = 1
    }

    @Test func `a Swift function takes keywords, and tasks among them`() async throws {
        let client = try await SharedCluster.client
        let answer = try await client.submit(.swift("answer"), as: Int.self)
        let all = try await client.submit(
            .swift("2 odd-names"), 1, keywords: ["time out": answer], as: [Int?].self)
        #expect(try await all.value == [1, nil, 42])
        let unnamed = try await client.submit(.swift("add"), 1, keywords: ["b": 2], as: Int.self)
        let error = try #require(try await unnamed.outcome.error)
        #expect("\(error)".contains("add does not name its parameters"))
    }

    @Test func `a Swift actor, its methods and its streams take keywords`() async throws {
        let client = try await SharedCluster.client
        let basket = try await client.actor(.swift("Basket"), keywords: ["first": Item()])
        try await basket.call("add", keywords: ["item": Item(count: 2)], as: NoValue.self)
        var items: [Item] = []
        for try await item in try await basket.stream("items", keywords: ["skip": 1], as: Item.self) {
            items.append(item)
        }
        try await basket.close()
        #expect(items == [Item(count: 2)])
    }
}
