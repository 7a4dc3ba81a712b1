/// Runs one of the smaller worlds with one seed after the other, and sums up what has happened.
package protocol WorldCampaign {
    init()

    var totals: CampaignTotals { get }

    /// Runs one seed. Returns nil if every promise was kept, and otherwise a report with the story.
    mutating func run(_ options: SimulationOptions, commit: String) -> String?

    /// Repeats a run, and describes everything that happened.
    static func story(_ options: SimulationOptions) -> [String]
}

/// The sums over the runs of a `WorldCampaign`.
package struct CampaignTotals {
    fileprivate var (seeds, steps, tasks) = (0, 0, 0)
    fileprivate var hash = TraceHash()
    fileprivate var table: [(name: String, count: UInt64)]
    fileprivate let situationsWithoutFaults: Int

    /// - Parameter first: the first situation that needs faults. All later ones do so too.
    init<Situation: CaseIterable & RawRepresentable>(needingFaultsFrom first: Situation)
    where Situation.RawValue == UInt8 {
        table = Tally<Situation>().table
        situationsWithoutFaults = Int(first.rawValue)
    }

    /// - Parameter situations: counts in place of those of the world.
    mutating func add<Situation>(
        _ world: SmallWorld<Situation>, tasks: Int, situations: [(name: String, count: UInt64)]? = nil
    ) {
        seeds += 1
        steps += world.steps
        self.tasks += tasks
        hash.add(world.hash.value)
        for (place, row) in (situations ?? world.situations.table).enumerated() {
            table[place].count += row.count
        }
    }
}

extension WorldCampaign {
    package var seeds: Int { totals.seeds }
    package var steps: Int { totals.steps }
    package var tasks: Int { totals.tasks }
    package var traceHashText: String { hexadecimal(totals.hash.value) }

    /// How often each situation came up.
    package var table: [(name: String, count: UInt64)] { totals.table }

    /// The situations that never came up although there were enough seeds.
    package func missing(_ faults: FaultLevel) -> [String] {
        guard seeds >= 300 else { return [] }
        let possible = faults == .heavy ? table : Array(table.prefix(totals.situationsWithoutFaults))
        return possible.filter { $0.count == 0 }.map(\.name)
    }
}
