import TaskModel
import TestTraits
import Testing

/// The scheduler learns where a function runs fastest. Afterwards, its tasks end almost as early as if the
/// best backend had been known from the start.
@Suite(.clockless, .slowInDebug) struct BackendChoiceTests {
    typealias Site = VirtualBackends.Site

    static let clusters: [[Site]] = [
        // Equal, a faster engine with an overhead, and a slower one.
        [
            Site(slots: 4, run: .milliseconds(10), overhead: .microseconds(100)),
            Site(slots: 4, run: .milliseconds(10), overhead: .milliseconds(2)),
        ],
        [
            Site(slots: 4, run: .milliseconds(50), overhead: .microseconds(100)),
            Site(slots: 8, run: .milliseconds(5), overhead: .milliseconds(2)),
        ],
        [
            Site(slots: 4, run: .milliseconds(5), overhead: .microseconds(100)),
            Site(slots: 8, run: .milliseconds(300), overhead: .milliseconds(20)),
        ],
        // Short tasks, for which an engine is not worth its overhead.
        [
            Site(slots: 4, run: .microseconds(50), overhead: .microseconds(100)),
            Site(slots: 64, run: .microseconds(50), overhead: .milliseconds(20)),
        ],
        // Long tasks, and two engines.
        [
            Site(slots: 2, run: .seconds(2), overhead: .microseconds(100)),
            Site(slots: 4, run: .milliseconds(200), overhead: .milliseconds(5)),
            Site(slots: 16, run: .seconds(1), overhead: .milliseconds(40)),
        ],
        // An engine that is fast, but takes long to start a task, so that work must be sent ahead.
        [
            Site(slots: 2, run: .milliseconds(600), overhead: .microseconds(100)),
            Site(slots: 8, run: .milliseconds(150), overhead: .milliseconds(150)),
        ],
    ]

    @Test(arguments: clusters.indices) func tasksEndAboutAsEarlyAsInTheBestBackend(_ number: Int) {
        let sites = Self.clusters[number]
        for count in [20, 1_000] {
            var best = Interval.seconds(10_000)
            for site in sites.indices {
                var fixed = VirtualBackends(sites)
                _ = fixed.run(100, VirtualBackends.requirement(of: site))
                best = min(best, fixed.run(count, VirtualBackends.requirement(of: site)))
            }
            var chosen = VirtualBackends(sites)
            for _ in 0..<5 { _ = chosen.run(100) }
            let time = chosen.run(count)
            // A task that explores a slower backend may be the last one.
            let slowest = sites.map { ($0.run + $0.overhead).nanoseconds }.max() ?? 0
            let most = best.nanoseconds * 11 / 10 + slowest
            #expect(time.nanoseconds <= most, "\(count) tasks took \(time), and \(best) in the best backend")
        }
    }

    /// Enough work is sent ahead, so that an engine is busy although it takes long to start each task.
    @Test(arguments: [10, 30, 150, 400], [1, 20]) func anEngineIsKeptBusy(run: Int64, overhead: Int64) {
        let native = Site(slots: 1, run: .milliseconds(run), overhead: .microseconds(100))
        let engine = Site(slots: 4, run: .milliseconds(run), overhead: .milliseconds(overhead))
        var backends = VirtualBackends([native, engine])
        let requirement = VirtualBackends.requirement(of: 1)
        _ = backends.run(100, requirement)
        let time = backends.run(400, requirement)
        let ideal = Interval.milliseconds(run * 100)
        #expect(time.nanoseconds * 95 <= ideal.nanoseconds * 100, "\(time) instead of \(ideal)")
    }
}
