import Foundation
import IsthmusEmbedded
import Testing

@testable import SearchService

/// The first test starts it, and the others share it.
let python = IsthmusService(.embedded(Embedding.self, state: ":memory:"))

@Test func findsADocumentByItsMeaning() async throws {
    let index = Index(try await python.started())
    try await index.add("A puppy is playing in the garden")
    try await index.add("Interest rates rose again")
    #expect(try await index.best(for: "central bank").first?.text == "Interest rates rose again")
}

@Test func savesABackup() async throws {
    let file = URL.temporaryDirectory.appending(path: "\(UUID()).json")
    let job = try await python.started().enqueue(Embedding.backUp(vectors: ["tea": [1]], path: file.path))
    #expect(try await job.result() == 1)
    try FileManager.default.removeItem(at: file)
}
