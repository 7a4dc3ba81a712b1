import Foundation
import Isthmus
import Synchronization
import TestTraits
import Testing
import Wire

private struct Forwarding<Value: Encodable>: Encodable {
    let value: Value
    func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
}

private struct Erased: Encodable {
    let value: any Encodable
    func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
}

private struct UnixTime: Codable {
    var date = Date(timeIntervalSince1970: 1.7e9)

    init() {}
    init(from decoder: any Decoder) throws { date = Date(timeIntervalSince1970: try Double(from: decoder)) }
    func encode(to encoder: any Encoder) throws { try date.timeIntervalSince1970.encode(to: encoder) }
}

/// The warnings that `LibraryWarning` logs during the body.
func libraryWarnings(during body: () async throws -> Void) async throws -> [String] {
    final class Log: Sendable { let lines = Mutex<[String]>([]) }
    let log = Log()
    let observer: @Sendable (String) -> Void = { line in log.lines.withLock { $0.append(line) } }
    try await LibraryWarning.$observer.withValue(observer) { try await body() }
    return log.lines.withLock { $0 }
}

@Suite(.exclusive) struct WrapperTests {
    private let date = Date(timeIntervalSince1970: 1.7e9)

    init() { ForwardingWrappers.report { LibraryWarning.log($0) } }

    private func warnings(encoding value: any Encodable) async throws -> [String] {
        try await libraryWarnings {
            for _ in 0..<2 { _ = try NeutralValue(encoding: value, dependencies: .init(forHints: true)) }
        }
    }

    @Test func `A wrapper that sends the standard library's form warns once`() async throws {
        let wrappers: [any Encodable] = [
            Forwarding(value: date), Forwarding(value: Duration.seconds(3)), Forwarding(value: [0.5: "a"]),
            Forwarding(value: ["7": "a"]), Forwarding(value: Decimal(3)), Forwarding(value: Data([1])),
            Forwarding(value: URL(filePath: "/a")), Forwarding(value: 0..<5),
            Forwarding(value: Forwarding(value: date)), [Erased(value: 0.5), Erased(value: date)],
        ]
        for wrapper in wrappers {
            let lines = try await warnings(encoding: wrapper)
            #expect(lines.count == 1 && lines[0].contains("singleValueContainer"), "\(wrapper)")
        }
    }

    @Test func `A wrapper whose value arrives as it is meant does not warn`() async throws {
        let wrappers: [any Encodable] = [
            UnixTime(), Forwarding(value: 0.5), Forwarding(value: [date]), Forwarding(value: [2: 1, 1: 2]),
            Forwarding(value: ["a": date]), Forwarding(value: UUID()), Forwarding<Date?>(value: date),
        ]
        for wrapper in wrappers { #expect(try await warnings(encoding: wrapper) == []) }
    }

    @Test func `A wrapper that reads a Unix time as seconds since 2001 warns`() async throws {
        struct Stamp: Decodable {
            let date: Date
            init(from decoder: any Decoder) throws { date = try Date(from: decoder) }
        }
        let lines = try await libraryWarnings {
            _ = try NeutralValue.float(1.7e9).decoded(as: UnixTime.self)
            _ = try NeutralValue.int(1_700_000_000).decoded(as: Stamp.self)
        }
        #expect(lines.count == 1 && lines[0].hasPrefix("Stamp decodes its Date"))
        let datetime = try NeutralValue(encoding: date)
        #expect(throws: NeutralError.self) { try datetime.decoded(as: Stamp.self) }
    }
}
