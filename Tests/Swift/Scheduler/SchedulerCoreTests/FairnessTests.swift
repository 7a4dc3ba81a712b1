import SchedulerCore
import TaskModel
import TestTraits
import Testing
import VirtualCluster

/// How sessions share the time of workers, and how long they wait for it.
@Suite(.clockless, .slowInDebug) struct FairnessTests {
    private static let long = Interval.milliseconds(50)
    private static let short = Interval.milliseconds(1)
    /// What ordinary tasks require, and what some others do.
    private static let plain = RequirementID(0)
    private static let other = RequirementID(1)

    /// The share of the total run time that the session has had since `before`.
    private func share(
        _ session: UInt64, of cluster: borrowing VirtualCluster, since before: [SessionID: Interval]
    )
        -> Double
    {
        var all = 0.0
        var own = 0.0
        for (id, usage) in cluster.usage {
            let ran = Double(usage.ran.nanoseconds - (before[id] ?? .zero).nanoseconds)
            all += ran
            if id.rawValue == session { own = ran }
        }
        return own / all
    }

    @Test func sessionsShareTimeAndNotTurns() {
        var cluster = VirtualCluster()
        cluster.openWorker(slots: 4)
        let (a, b) = (cluster.openSession(), cluster.openSession())
        cluster.submit(a, 5_000, run: Self.long)
        cluster.submit(b, 100_000, run: Self.short, function: 1)
        cluster.run(for: .seconds(20))
        #expect(cluster.ready > 0)
        #expect(abs(share(1, of: cluster, since: [:]) - 0.5) < 0.05)
        #expect(cluster.scheduler.checkInvariants() == nil)
    }

    /// If a task runs for less time than expected, the session gets the difference back, even if many tasks
    /// end at once.
    @Test func sessionsAreChargedForActualRunTimes() {
        var cluster = VirtualCluster()
        cluster.openWorker(slots: 256)
        let (a, b) = (cluster.openSession(), cluster.openSession())
        cluster.submit(a, 40_000, run: .milliseconds(2_000))
        cluster.submit(b, 500_000, run: .milliseconds(100))
        cluster.run(for: .seconds(60))
        #expect(cluster.ready > 0)
        #expect(abs(share(1, of: cluster, since: [:]) - 0.5) < 0.02)
    }

    /// A session does not get a larger share by using more kinds of functions.
    @Test func sessionsShareTimeAcrossRequirements() {
        var cluster = VirtualCluster()
        cluster.openWorker(slots: 4, provides: [Self.plain, Self.other, RequirementID(2)])
        let (a, b) = (cluster.openSession(), cluster.openSession())
        for (needs, run) in [Self.long, Self.short, .milliseconds(5)].enumerated() {
            let number = UInt32(needs)
            cluster.submit(a, 20_000, run: run, function: number, needs: RequirementID(number))
        }
        cluster.submit(b, 100_000, run: Self.short, function: 1, needs: Self.other)
        cluster.run(for: .seconds(20))
        #expect(abs(share(1, of: cluster, since: [:]) - 0.5) < 0.05)
    }

    /// The task overtakes prefetched tasks.
    @Test(arguments: [-1, 0, 1] as [Int8])
    func aNewTaskWaitsForOneOfManyOtherTasks(priority: Int8) {
        var cluster = VirtualCluster()
        cluster.openWorker(slots: 4)
        let (a, b) = (cluster.openSession(), cluster.openSession())
        cluster.submit(a, 250_000, run: .milliseconds(20), options: TaskOptions(priority: min(priority, 0)))
        cluster.run(for: .milliseconds(1_005))
        let asked = cluster.now
        let task = cluster.submit(b, run: .milliseconds(20), options: TaskOptions(priority: priority))
        cluster.run(for: .seconds(1))
        // The run time of this task, and that of the one before it.
        let bound = asked + .milliseconds(40)
        #expect(cluster.ends[task] ?? .distantFuture <= bound)
    }

    /// Long tasks are not prefetched.
    @Test func aNewTaskWaitsForOneOfManyLongTasks() {
        var cluster = VirtualCluster()
        cluster.openWorker(slots: 4)
        let (a, b) = (cluster.openSession(), cluster.openSession())
        cluster.submit(a, 100_000, run: .milliseconds(200))
        cluster.run(for: .seconds(2))
        let asked = cluster.now
        let task = cluster.submit(b, run: .milliseconds(1), function: 1)
        cluster.run(for: .seconds(1))
        #expect(cluster.ends[task] ?? .distantFuture <= asked + .milliseconds(201))
    }

    /// A session that was alone for a long time does not owe that time to others.
    @Test func aLateSessionGetsItsShareFromThenOn() {
        var cluster = VirtualCluster()
        cluster.openWorker(slots: 4)
        let (a, b) = (cluster.openSession(), cluster.openSession())
        cluster.submit(a, 40_000, run: .milliseconds(5))
        cluster.run(for: .seconds(10))
        let before = cluster.usage.mapValues(\.ran)
        cluster.submit(b, 20_000, run: .milliseconds(5))
        cluster.run(for: .seconds(2))
        #expect(abs(share(1, of: cluster, since: before) - 0.5) < 0.05)
    }

    @Test func anUrgentStreamDoesNotStarveTheOthers() throws {
        var cluster = VirtualCluster()
        cluster.openWorker(slots: 2)
        let (a, b) = (cluster.openSession(), cluster.openSession())
        let first = cluster.submit(b, run: .milliseconds(10), options: TaskOptions(priority: -3))
        let fifth = cluster.submit(b, 4, run: .milliseconds(10), options: TaskOptions(priority: -3))
        cluster.submit(a, 20_000, run: .milliseconds(10), options: TaskOptions(priority: 3))
        cluster.run(for: Limits.agingInterval * 6 + .milliseconds(-100))
        #expect(cluster.ends[first] == nil)
        cluster.run(for: .milliseconds(1_000))
        #expect(cluster.ends[first] != nil)
        #expect(cluster.ends[fifth] != nil)
    }

    /// A task that needs a free slot is not overtaken by tasks that can be prefetched.
    @Test(arguments: [0, 3] as [Int8])
    func aTaskThatNeedsAFreeSlotGetsIt(priority: Int8) {
        var cluster = VirtualCluster()
        cluster.openWorker(slots: 4, provides: [Self.plain, Self.other])
        let (a, b) = (cluster.openSession(), cluster.openSession())
        cluster.submit(a, 50_000, run: .milliseconds(1))
        cluster.run(for: .seconds(1))
        let asked = cluster.now
        let task = cluster.submit(
            b, run: .milliseconds(5), function: 1, needs: Self.other,
            options: TaskOptions(idempotent: false, priority: priority))
        cluster.run(for: .seconds(1))
        #expect(cluster.ends[task] ?? .distantFuture <= asked + .milliseconds(20))
        #expect(cluster.ready > 0)
    }

    /// Aged tasks get their share, and urgent ones keep the rest.
    @Test func urgentTasksKeepMostOfTheTime() {
        var cluster = VirtualCluster()
        cluster.openWorker(slots: 2)
        let (a, b) = (cluster.openSession(), cluster.openSession())
        cluster.submit(b, 10_000, run: .milliseconds(10))
        cluster.submit(a, 20_000, run: .milliseconds(10), options: TaskOptions(priority: 1))
        cluster.run(for: Limits.agingInterval + .seconds(1))
        let before = cluster.usage.mapValues(\.ran)
        cluster.run(for: .seconds(10))
        let urgent = share(1, of: cluster, since: before)
        #expect(urgent > 0.7 && urgent < 0.85)
    }

    /// A session that is served by other workers still gets its turn here, although late.
    @Test func aSessionThatIsServedElsewhereStillGetsItsTurn() {
        var cluster = VirtualCluster()
        cluster.openWorker(slots: 8, provides: [Self.other])
        cluster.openWorker(slots: 1, provides: [Self.plain])
        let (a, b) = (cluster.openSession(), cluster.openSession())
        cluster.submit(a, 30_000, run: .milliseconds(20), function: 1, needs: Self.other)
        let here = cluster.submit(a, run: .milliseconds(20))
        cluster.submit(b, 10_000, run: .milliseconds(20))
        cluster.run(for: Limits.agingInterval + .seconds(1))
        #expect(cluster.ends[here] != nil)
    }
}
