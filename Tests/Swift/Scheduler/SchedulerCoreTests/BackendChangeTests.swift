import SchedulerCore
import TaskModel
import TestTraits
import Testing

/// Exploring other backends pays off when their speed changes, and costs little otherwise.
@Suite(.clockless, .slowInDebug) struct BackendChangeTests {
    /// The cluster's own workers and two engines, with the run time of the function in milliseconds.
    private static func sites(_ native: Int64, _ one: Int64, _ other: Int64) -> [VirtualBackends.Site] {
        [
            .init(slots: 2, run: .milliseconds(native), overhead: .microseconds(200)),
            .init(slots: 8, run: .milliseconds(one), overhead: .milliseconds(6)),
            .init(slots: 8, run: .milliseconds(other), overhead: .milliseconds(10)),
        ]
    }

    /// - Parameter count: how many tasks the client submits at once.
    @Test(arguments: [1, 8]) func tasksMoveToTheEngineThatIsTheFastestNow(_ count: Int) {
        var backends = VirtualBackends(Self.sites(80, 20, 80))
        for _ in 0..<(400 / count) { _ = backends.run(count) }
        backends.change(Self.sites(80, 80, 20))
        for _ in 0..<(80 / count) { _ = backends.run(count) }
        let before = backends.share(of: 2)
        for _ in 0..<(80 / count) { _ = backends.run(count) }
        let share = backends.share(of: 2) - before
        #expect(share >= 72, "\(share) of 80 tasks ran on the fastest engine")
    }

    /// Tasks wait for a faster backend, but not for one that has stopped to make progress.
    @Test func tasksDoNotWaitForABackendThatHangs() {
        var sites = Self.sites(80, 20, 80)
        var backends = VirtualBackends(sites)
        for _ in 0..<5 { _ = backends.run(100) }
        sites[1].run = .seconds(1_000)
        backends.change(sites)
        let before = backends.share(of: 0) + backends.share(of: 2)
        backends.submit(100)
        backends.advance(by: .seconds(20))
        let ended = backends.share(of: 0) + backends.share(of: 2) - before
        #expect(ended > 60, "\(ended) of 100 tasks ran elsewhere")
        #expect(backends.ready == 0, "tasks still wait for the engine")
    }

    /// These tasks are not sent ahead. So nothing can be stolen, and nothing else wakes the scheduler.
    @Test func aWaitForAFasterBackendEndsByItself() {
        var sites = Self.sites(80, 20, 80)
        var backends = VirtualBackends(sites)
        for _ in 0..<5 { _ = backends.run(100) }
        backends.advance(by: .seconds(10))
        sites[1].run = .seconds(1_000)
        backends.change(sites)
        backends.submit(sites[1].slots + 1, options: TaskOptions(idempotent: false))
        backends.advance(by: .milliseconds(30))
        #expect(backends.ready == 1)
        backends.advance(by: .milliseconds(30))
        #expect(backends.ready == 0)
    }

    @Test func shortTasksAreNotHeldUpBySlowEngines() {
        let sites: [VirtualBackends.Site] = [
            .init(slots: 2, run: .microseconds(50), overhead: .microseconds(200)),
            .init(slots: 8, run: .microseconds(50), overhead: .milliseconds(40)),
        ]
        var own = VirtualBackends(sites)
        var chosen = VirtualBackends(sites)
        var (least, time) = (Interval.zero, Interval.zero)
        for turn in 0..<25 {
            let ran = (own.run(1_000, VirtualBackends.requirement(of: 0)), chosen.run(1_000))
            if turn >= 5 { (least, time) = (least + ran.0, time + ran.1) }
        }
        #expect(
            time.nanoseconds <= least.nanoseconds * 11 / 10, "\(time), and \(least) on the cluster's workers")
    }
}
