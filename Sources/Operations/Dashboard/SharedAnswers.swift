internal import FoundationEssentials
internal import HTTPTypes
internal import Inspection
internal import NIOCore
internal import Synchronization
internal import TaskModel

/// The answers of the present second. Each is computed once, however many pages show it.
final class SharedAnswers: Sendable {
    private struct Round {
        var second = 0
        var answers: [Target: Task<ByteBuffer, Never>] = [:]
    }

    private let round = Mutex(Round())
    private let pages = Atomic(0)

    /// A round begins shortly after the full second, when the monitor has taken its sample.
    private static var milliseconds: Int { Int(Date.now.timeIntervalSince1970 * 1_000) - 100 }

    func waitForNextRound() async throws {
        try await Task.sleep(for: .milliseconds(1_001 - Self.milliseconds % 1_000))
    }

    func answer(of view: View, to target: Target) async -> ByteBuffer {
        let answer = round.withLock { round in
            let second = Self.milliseconds / 1_000
            if round.second != second { round = Round(second: second) }
            let answer = round.answers[target] ?? Task { await Reply(of: view, target.arguments).body }
            round.answers[target] = answer
            return answer
        }
        return await answer.value
    }

    func admitPage() throws(Reply) {
        if pages.add(1, ordering: .relaxed).newValue <= Limits.dashboardPagesMax { return }
        pageLeft()
        throw Reply(
            .serviceUnavailable, error: "\(Limits.dashboardPagesMax) pages are open; close one of them")
    }

    func pageLeft() { pages.subtract(1, ordering: .relaxed) }
}
