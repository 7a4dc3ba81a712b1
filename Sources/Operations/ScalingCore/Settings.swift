// What an operator decides. Times in this module are seconds as floating-point numbers, because most of them
// are multiplied by rates.

import TaskModel

package enum ScalingPolicy: String, Sendable, CaseIterable {
    case reactive, predictive
}

package struct ScalingSettings: Sendable {
    package var pools: [PoolSettings]
    package var policy = ScalingPolicy.predictive
    /// The weight between money (0) and waiting (1).
    package var urgency = 0.5
    /// What all nodes together may cost per hour.
    package var budget = Double.infinity
    /// The period after which the load repeats. Seven of them are a second period.
    package var season = 86_400.0
    /// Of the numbers of nodes that each signal asks for.
    package var weights = (demand: 1.0, cpu: 0.0, memory: 0.0)
    package var isDryRun = false

    package init(pools: [PoolSettings]) { self.pools = pools }

    /// Spare capacity, as a share of the lasting load.
    var headroom: Double { 0.8 * urgency * urgency }
    /// Within how many start times a backlog is to be worked off.
    var patience: Double { 0.5 + 6 * (1 - urgency) * (1 - urgency) }
}

/// A pool has nodes of one kind. Each node runs one worker.
package struct PoolSettings: Sendable {
    package var size: ClosedRange<Int>
    /// Of one node for one hour.
    package var price = 0.0
    /// Assumed until a start has been measured.
    package var startTime = 60.0
    package var startTimeout = 900.0
    /// The same for a node of an earlier leader, if that is shorter. It may not know this scheduler.
    package var adoptionTimeout = Double.infinity
    /// How long a node stays after it was last needed.
    package var cooldown = 300.0
    /// How long the provider may take to list a node that it has started.
    package var listDelay = 0.0

    package init(size: ClosedRange<Int>) { self.size = size }
}

extension Limits {
    /// A node that ends by itself within so many seconds counts as a failed start.
    static let nodeYouth = 60.0
    /// How long a worker may be away before its node is stopped. By then it has given up its tasks.
    static let nodeAbsence = 60.0
    /// How long it may be away before another node is started for its tasks. A failover takes less.
    static let nodePatience = 10.0
    /// How long a node that was given up is remembered, in case it comes late.
    static let nodeMemory = 3_600.0
    /// The longest pause between failed starts or stops.
    static let providerPauseMax = 600.0
    /// How far repeated spikes may stretch the cooldown.
    static let cooldownFactorMax = 16.0
    /// Kinds of demand whose history is kept while they have no tasks. Each takes up to 500 kB.
    static let demandHistoriesMax = 64
}

extension Instant {
    var seconds: Double { Double(nanoseconds) / 1e9 }
}

/// The nodes that hold an amount. Rounding errors must not cost a node.
func wholeNodes(_ amount: Double) -> Int { Int((min(max(amount, 0), 1e9) - 1e-9).rounded(.up)) }

func counted(_ number: Int, _ noun: String) -> String { "\(number) \(noun)\(number == 1 ? "" : "s")" }

func spoken(seconds: Double) -> String {
    if seconds < 1 { return "\(Int((seconds * 1_000).rounded(.up))) ms" }
    return seconds < 120 ? "\(Int(seconds.rounded())) s" : "\(Int((seconds / 60).rounded())) min"
}
