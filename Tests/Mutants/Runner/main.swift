// Runs seeds until one violates a guarantee. `dev/mutants.sh` builds this program with each mutant. If a core
// traps, the last line of the output names the seed. `--objects`, `--failover` and `--journal` choose another
// world than the first. The journal has neither nodes nor levels of faults.

import Glibc
import Simulation

let world = CommandLine.arguments.first { $0.hasPrefix("--") }
let arguments = CommandLine.arguments.filter { $0 != world }
guard arguments.count >= 5, let first = UInt64(arguments[1]), let count = UInt64(arguments[2]),
    let nodes = Int(arguments[3]), let level = FaultLevel(rawValue: arguments[4])
else {
    print("usage: \(arguments[0]) SEED COUNT NODES none|light|heavy [quiet] [--objects|--failover|--journal]")
    exit(2)
}
let smallWorlds: [String: any WorldCampaign] = [
    "--objects": ObjectCampaign(), "--failover": FailoverCampaign(),
]
var (campaign, smallCampaign) = (Campaign(), smallWorlds[world ?? ""])
for seed in first..<(first + count) {
    if arguments.count > 5 {
        print("seed \(seed)")
        fflush(nil)
    }
    let options = SimulationOptions(seed: seed, nodes: nodes, faults: level)
    if world == "--journal" {
        do {
            try JournalSimulator.run(seed: seed)
            continue
        } catch {
            // Without the seed and the place, which precede the promise.
            print("broken promise:" + error.description.drop { $0 != ":" }.dropFirst())
            exit(1)
        }
    }
    if smallCampaign != nil {
        guard let report = smallCampaign?.run(options, commit: "mutant") else { continue }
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
if world == "--journal" { exit(0) }
if let smallCampaign {
    print("\(smallCampaign.seeds) seeds, \(smallCampaign.steps) steps, \(smallCampaign.tasks) tasks")
    print("never came up: \(smallCampaign.missing(level))")
    exit(0)
}
print("\(campaign.seeds) seeds, \(campaign.steps) steps, \(campaign.tasks) tasks")
for (group, counts) in campaign.coverage.table {
    print("  \(group): " + counts.map { "\($0.name) \($0.count)" }.joined(separator: ", "))
}
print("never came up: \(campaign.coverage.missing(level))")
print("trace hash: \(campaign.traceHashText)")
