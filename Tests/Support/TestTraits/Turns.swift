package import Testing

/// Decides what may run beside a suite, because `swift test` starts all suites at once.
///
/// Tests with real sockets, processes or clocks drive the event loops of both peers, and would block each
/// other. Tests that only compute would keep Swift's few threads from them. So every suite takes a turn. It
/// waits before its first test begins, and time limits count only from there.
package struct Turn: SuiteTrait, TestTrait, TestScoping {
    fileprivate let isExclusive: Bool

    /// A nested suite is part of the turn of the outer one.
    @TaskLocal private static var isTaken = false
    private static let lock = SharedLock()

    package func scopeProvider(for test: Test, testCase: Test.Case?) -> Self? { testCase == nil ? self : nil }

    package func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        guard !Self.isTaken else { return try await function() }
        await Self.lock.acquire(exclusively: isExclusive)
        do {
            try await Self.$isTaken.withValue(true) {
                guard isExclusive else { return try await function() }
                try await ParallelizationTrait.serialized.provideScope(
                    for: test, testCase: testCase, performing: function)
            }
        } catch {
            await Self.lock.release()
            throw error
        }
        await Self.lock.release()
    }
}

extension Trait where Self == Turn {
    /// The tests run one after another, and nothing runs beside them.
    package static var exclusive: Self { Turn(isExclusive: true) }

    /// The tests use no real clock, so they run in parallel with all others of this kind.
    package static var clockless: Self { Turn(isExclusive: false) }
}

/// A readers-writer lock that blocks no thread. Readers go first: a run has only so many of them.
private actor SharedLock {
    private var holders = 0
    private var isExclusive = false
    private var readers: [CheckedContinuation<Void, Never>] = []
    private var writers: [CheckedContinuation<Void, Never>] = []

    func acquire(exclusively: Bool) async {
        if holders == 0 || !(exclusively || isExclusive) {
            (holders, isExclusive) = (holders + 1, exclusively)
        } else if exclusively {
            await withCheckedContinuation { writers.append($0) }
        } else {
            await withCheckedContinuation { readers.append($0) }
        }
    }

    func release() {
        holders -= 1
        guard holders == 0 else { return }
        if !readers.isEmpty {
            (holders, isExclusive) = (readers.count, false)
            for reader in readers { reader.resume() }
            readers = []
        } else if !writers.isEmpty {
            (holders, isExclusive) = (1, true)
            writers.removeFirst().resume()
        }
    }
}
