import Foundation

struct FailedCheck: Error {
    let place: String
}

func check(_ holds: Bool, file: String = #fileID, line: Int = #line) throws {
    if !holds { throw FailedCheck(place: "\(file):\(line)") }
}

func together(_ lanes: Int, _ body: @escaping @Sendable (Int) async throws -> Void) async throws {
    try await withThrowingDiscardingTaskGroup { group in
        for lane in 0..<lanes { group.addTask { try await body(lane) } }
    }
}

/// One way to make a number of calls.
struct Contender: Sendable {
    let name: String
    let calls: Int
    let run: @Sendable (Int) async throws -> Void
}

/// The median seconds of a call for each contender. They take turns, after a round that warms them up.
func compare(_ contenders: [Contender], rounds: Int) async throws -> [String: Double] {
    var seconds: [String: [Double]] = [:]
    for round in 0...rounds {
        for contender in contenders {
            let start = ContinuousClock.now
            try await contender.run(contender.calls)
            let each = start.duration(to: .now) / .seconds(contender.calls)
            if round > 0 { seconds[contender.name, default: []].append(each) }
        }
    }
    return seconds.mapValues { $0.sorted()[$0.count / 2] }
}

func residentBytes(of process: Int32) throws -> Double {
    let text = try FileHandle(forReadingAtPath: "/proc/\(process)/statm")?.readToEnd() ?? Data()
    let pages = String(decoding: text, as: UTF8.self).split(separator: " ").compactMap { Double($0) }
    try check(pages.count > 1)
    return pages[1] * Double(getpagesize())
}
