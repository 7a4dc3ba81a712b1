import ScalingCore
import VirtualCloud

func pool(_ size: ClosedRange<Int>, price: Double = 0) -> PoolSettings {
    var pool = PoolSettings(size: size)
    pool.price = price
    return pool
}

/// Without spare capacity, so that sizes can be foreseen.
func makeCloud(_ pools: PoolSettings..., change: (inout ScalingSettings) -> Void = { _ in }) -> Cloud {
    var settings = ScalingSettings(pools: pools)
    (settings.urgency, settings.policy) = (0, .reactive)
    change(&settings)
    return Cloud(settings)
}

func tasks(_ count: Int, perNode: [Int] = [1], runTime: Double? = nil) -> TaskDemand {
    var demand = TaskDemand(name: "Python", tasksPerNode: perNode)
    (demand.waiting, demand.runTime) = (Double(count), runTime)
    return demand
}

extension Cloud {
    mutating func run(_ seconds: Int, _ demands: TaskDemand...) {
        for _ in 0..<seconds / 10 { step(10, demands) }
    }

    var sizes: [Int] { startTimes.indices.map { pool in machines.count { $0.worker.node.pool == pool } } }
    var reason: String { scaler.snapshot()[0].reason }
}

struct Dice {
    var state: UInt64

    mutating func below(_ limit: Int) -> Int {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int(state >> 33) % limit
    }
}
