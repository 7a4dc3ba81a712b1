import Testing

@testable import SearchService

@Test func findsADocumentByItsMeaning() async throws {
    let index = Index()
    let running = Task { try await index.python.run() }
    defer { running.cancel() }

    try await index.add("A puppy is playing in the garden")
    try await index.add("Interest rates rose again")
    #expect(try await index.best(for: "central bank").first?.text == "Interest rates rose again")
}
