import Isthmus
import TestTraits
import Testing

/// Unfinished jobs have these fingerprints in their stored steps.
@Suite(.exclusive) struct StepFingerprintTests {
    private struct Query: Encodable, Sendable {
        var limit: Int?
        var pages = 1...3
        var tags: Set = ["c", "a", "b"]
    }

    /// Each is BLAKE2b of `["shop:search", b"", [query]]` in MessagePack, with sorted keys and tags. Without
    /// hints, the query lacks `limit`, and `pages` is `[1, 3]`.
    @Test(arguments: [
        (false, "13d7654c619e705ae8dbd7eec9a47239"), (true, "b62d95ce126c51000c80430a9ce070cb"),
    ])
    func `The fingerprint of a call stays the stored one`(hints: Bool, expected: String) async throws {
        let call = TaskCall<Int>(.python("shop:search", hints: hints), Query())
        let digits = try await ComparedCall(call).fingerprint().map {
            ($0 < 16 ? "0" : "") + String($0, radix: 16)
        }
        #expect(digits.joined() == expected)
    }

    /// It is the beginning of BLAKE2b of the query alone.
    @Test func `The hash of an argument stays the stored one`() async throws {
        let parts = try await ComparedCall(TaskCall<Int>(.python("shop:search", hints: false), Query()))
            .parts()
        #expect(parts.map(\.key) == ["function", "1"])
        #expect(parts.last?.hash == [30, 196, 137, 100, 9, 173, 85, 176])
    }
}
