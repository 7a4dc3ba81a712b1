// Runs seeds until one violates a guarantee. `dev/mutants.sh` builds this program with each mutant. If a core
// traps, the last line of the output names the seed. `--objects` chooses the world of large values.

import Glibc
import Simulation

let hasObjects = CommandLine.arguments.contains("--objects")
let arguments = CommandLine.arguments.filter { $0 != "--objects" }
guard arguments.count >= 5, let first = UInt64(arguments[1]), let count = UInt64(arguments[2]),
    let nodes = Int(arguments[3]), let level = FaultLevel(rawValue: arguments[4])
else {
    print("usage: \(arguments[0]) SEED COUNT NODES none|light|heavy [quiet] [--objects]")
    exit(2)
}
var (campaign, objectCampaign) = (Campaign(), ObjectCampaign())
for seed in first..<(first + count) {
    if arguments.count > 5 {
        print("seed \(seed)")
        fflush(nil)
    }
    let options = SimulationOptions(seed: seed, nodes: nodes, faults: level)
    if hasObjects {
        guard let report = objectCampaign.run(options, commit: "mutant") else { continue }
        print(report)
        exit(1)
    }
    let result = Simulator.run(options)
    guard campaign.add(result) else {
        print(result.report(commit: "mutant"))
        if arguments.count > 6 {
            for line in Simulator.story(result.options, of: nil) { print(line) }
        }
        exit(1)
    }
}
if hasObjects {
    print("\(objectCampaign.seeds) seeds, \(objectCampaign.steps) steps, \(objectCampaign.tasks) tasks")
    print("never came up: \(objectCampaign.missing(level))")
    exit(0)
}
print("\(campaign.seeds) seeds, \(campaign.steps) steps, \(campaign.tasks) tasks")
for (group, counts) in campaign.coverage.table {
    print("  \(group): " + counts.map { "\($0.name) \($0.count)" }.joined(separator: ", "))
}
print("never came up: \(campaign.coverage.missing(level))")
print("trace hash: \(campaign.traceHashText)")
