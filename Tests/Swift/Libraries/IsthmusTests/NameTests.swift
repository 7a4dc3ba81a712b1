import Isthmus
import TestSupport
import TestTraits
import Testing

/// The client's own tables tell apart two spellings of one Unicode text, although `String` does not.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct NameTests {
    private let spellings = ["caf\u{e9}", "cafe\u{301}"]

    @Test func `Each spelling has its own function and its own actor`() async throws {
        let (client, prefix) = (try await SharedCluster.client, uniqueName())
        var actors: [RemoteActor] = []
        for name in spellings {
            let function = TaskFunction.python(source: "def size(): return len('\(name)')", name: "size")
            #expect(try await client.submit(function, as: Int.self).value == name.unicodeScalars.count)
            let options = ActorOptions(name: prefix + name)
            actors.append(try await client.actor(.python("builtins:list"), options: options))
        }
        for (name, actor) in zip(spellings, actors) {
            #expect(try await client.findActor(prefix + name) == actor)
            try await actor.kill()
        }
    }

    @Test func `A cache does not put two spellings into one dictionary`() async throws {
        let cache = try await SharedCluster.client.cache(uniqueName(), of: Int.self)
        for (number, key) in spellings.enumerated() { try await cache.put(key, number) }
        for (number, key) in spellings.enumerated() { #expect(try await cache.get(key) == number) }
        #expect(try await serviceCode { _ = try await cache.get(spellings) } == .invalid)
    }
}
