/// Runs one of the smaller worlds with one seed after the other, and sums up what has happened.
package protocol WorldCampaign {
    init()

    var seeds: Int { get }
    var steps: Int { get }
    var tasks: Int { get }
    var traceHashText: String { get }

    /// How often each situation came up.
    var table: [(name: String, count: UInt64)] { get }

    /// Runs one seed. Returns nil if every promise was kept, and otherwise a report with the story.
    mutating func run(_ options: SimulationOptions, commit: String) -> String?

    /// The situations that never came up although there were enough seeds.
    func missing(_ faults: FaultLevel) -> [String]

    /// Repeats a run, and describes everything that happened.
    static func story(_ options: SimulationOptions) -> [String]
}
