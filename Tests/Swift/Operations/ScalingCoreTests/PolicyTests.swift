import ScalingCore
import TestTraits
import Testing
import VirtualCloud

@Suite(.clockless) struct ScalingPolicyTests {
    @Test(arguments: [0, 10]) func aBurstIsAnsweredAtOnceAndThePoolReturnsToItsMinimum(least: Int) {
        var cloud = makeCloud(pool(least...30))
        cloud.step(0.1, [])
        cloud.step(0.1, [tasks(100)])
        #expect(cloud.sizes == [30])
        #expect(cloud.decisions.last?.reason.hasPrefix("a burst: 100 tasks waiting") == true)
        cloud.run(290)
        #expect(cloud.serving == 30)
        cloud.run(40)
        #expect(cloud.sizes == [least])
    }

    @Test(arguments: [(0.001, 1), (3_600, 50)]) func theRunTimeCounts(runTime: Double, nodes: Int) {
        var cloud = makeCloud(pool(0...100))
        cloud.run(30, tasks(50, runTime: runTime))
        #expect(cloud.sizes == [nodes])
    }

    @Test func otherWorkersComeFirst() {
        var (cloud, demand) = (makeCloud(pool(0...100)), tasks(2))
        (demand.running, demand.servedElsewhere) = (8, 8)
        cloud.run(30, demand)
        #expect(cloud.sizes == [2])
    }

    @Test(arguments: ScalingPolicy.allCases, [3, 40, 200])
    func aSteadyLoadDoesNotFlap(policy: ScalingPolicy, mean: Int) {
        var (cloud, dice) = (
            makeCloud(pool(0...100)) { ($0.policy, $0.urgency) = (policy, 0.5) }, Dice(state: 1)
        )
        var settled = 0
        for step in 0..<2_000 {
            var demand = tasks(0, perNode: [4], runTime: 5)
            demand.running = Double(mean) * Double(80 + dice.below(41)) / 100
            cloud.step(10, [demand])
            if step == 200 { settled = cloud.decisions.count }
        }
        #expect(!cloud.decisions[settled...].contains { $0.kind == .drain })
        #expect(cloud.serving * 4 >= mean && cloud.serving * 4 <= 2 * mean)
    }

    @Test func aLoadThatJustFillsItsNodesKeepsTheOneThatItHasNeeded() {
        var (cloud, demand) = (
            makeCloud(pool(0...9)) { $0.urgency = 0.5 }, tasks(0, perNode: [8], runTime: 5)
        )
        for (running, nodes) in [(16.0, 2), (17, 3), (16, 3), (12, 2)] {
            demand.running = running
            cloud.run(1_000, demand)
            #expect(cloud.sizes == [nodes])
        }
    }

    @Test func repeatedSpikesFindTheirNodes() {
        var cloud = makeCloud(pool(0...4))
        for _ in 0..<10 {
            cloud.run(100, tasks(4))
            cloud.run(700)
        }
        #expect(cloud.starts == 12)
        #expect(cloud.reason.hasSuffix("the cooldown is 20 min after repeated spikes"))
        cloud.run(6_000)
        cloud.run(100, tasks(4))
        cloud.run(330)
        #expect(cloud.sizes == [0])
    }

    @Test(arguments: [(1, [0, 1, 0]), (16, [2, 0, 0]), (19, [2, 3, 0])])
    func theCheapestPoolThatFitsIsFilledFirst(count: Int, sizes: [Int]) {
        var cloud = makeCloud(pool(0...2, price: 4), pool(0...20, price: 1), pool(0...9, price: 0.1))
        cloud.run(600, tasks(count, perNode: [8, 1, 0]))
        #expect(cloud.sizes == sizes && cloud.starts == sizes.reduce(0, +))
    }

    @Test func aFullBudgetStarvesNoPool() {
        var cloud = makeCloud(pool(0...50, price: 1), pool(0...1, price: 2)) { $0.budget = 30 }
        cloud.run(3_610, tasks(99, perNode: [1, 0]))
        #expect(abs(cloud.scaler.snapshot()[0].spent - 30) < 1e-6)
        #expect(cloud.reason.hasSuffix("the budget of 30.0 per hour allows no more"))
        cloud.run(60, tasks(99, perNode: [1, 0]), tasks(1, perNode: [0, 1]))
        #expect(cloud.sizes == [28, 1])
    }

    @Test(arguments: [(0.0, 0.0, 4), (1, 0, 5), (0, 1, 3)])
    func signalsAreWeighted(cpu: Double, memory: Double, wanted: Int) {
        var cloud = makeCloud(pool(0...9)) { $0.weights = (1, cpu, memory) }
        for _ in 0..<100 {
            for row in cloud.machines.indices {
                cloud.machines[row].worker.cpuShare = min(1, 4 / Double(cloud.machines.count))
                cloud.machines[row].worker.memoryShare = 0.2
            }
            cloud.run(10, tasks(4))
        }
        #expect(cloud.sizes == [wanted])
        cloud.run(400)
        #expect(cloud.sizes == [0])
    }

    @Test func aForecastNeverTakesANodeAway() {
        var clouds = ScalingPolicy.allCases.map { policy in
            makeCloud(pool(0...99)) { ($0.policy, $0.season) = (policy, 1_200) }
        }
        var wasAhead = false
        for step in 0..<1_320 {
            var demand = tasks(0, runTime: 5)
            // In the last season, the load does not fall.
            demand.running = step % 120 < 60 || step > 1_200 ? 20 : 5
            for index in clouds.indices { clouds[index].step(10, [demand]) }
            #expect(
                clouds[1].sizes[0] >= Int(demand.running) || clouds[1].sizes[0] >= clouds[0].sizes[0]
                    || step % 120 == 0)
            wasAhead = wasAhead || clouds[1].sizes[0] > clouds[0].sizes[0]
        }
        #expect(wasAhead && clouds[1].decisions.contains { $0.reason.hasPrefix("the forecast is") })
    }

    @Test func aForecastHalvesTheWaitOfARepeatedPattern() {
        var dice = Dice(state: 2)
        let levels = [10.0, 10, 20, 40, 60, 40, 20, 10]
        let arrivals = (0..<9_600).map { levels[$0 / 120 % 8] * Double(95 + dice.below(11)) / 100 }
        let replay = Replay(arrivals: arrivals, startTime: 240)
        let predictive = replay.scaled(.predictive, urgency: 0.4, season: 14_400)
        let reactive = replay.scaled(.reactive, urgency: 0.5)
        #expect(predictive.wait < reactive.wait / 2 && predictive.nodes <= reactive.nodes)
        #expect(replay.optimum().wait == 0 && replay.optimum().nodes < predictive.nodes)
    }

    @Test(arguments: [0, 60]) func aForecastOfNoiseIsNotUsedOnItsFirstDay(floor: Int) {
        var dice = Dice(state: 3)
        let arrivals = (0..<150).flatMap { _ in repeatElement(Double(floor + dice.below(40)), count: 20) }
        let replay = Replay(arrivals: arrivals, startTime: 240)
        let results = ScalingPolicy.allCases.map { replay.scaled($0, urgency: 0.5) }
        #expect(results[0].nodes == results[1].nodes && results[0].wait == results[1].wait)
    }
}
