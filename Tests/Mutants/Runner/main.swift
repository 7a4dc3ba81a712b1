// Runs seeds until one violates a guarantee. `dev/mutants.sh` builds this program with each mutant. If a core
// traps, the last line of the output names the seed. The journal has neither nodes nor levels of faults.

import Glibc
import Simulation

let arguments = CommandLine.arguments
guard arguments.count == 6, let first = UInt64(arguments[1]), let count = UInt64(arguments[2]),
    let nodes = Int(arguments[3]), let level = FaultLevel(rawValue: arguments[4]),
    arguments[5] == "journal" || WorkloadName(rawValue: arguments[5]) != nil
else {
    print("usage: \(arguments[0]) SEED COUNT NODES none|light|heavy WORKLOAD|journal")
    exit(2)
}
for seed in first..<(first + count) {
    print("seed \(seed)")
    fflush(nil)
    if let name = WorkloadName(rawValue: arguments[5]) {
        let options = SimulationOptions(seed: seed, nodes: nodes, faults: level, workloads: [name])
        guard let violation = Simulator.run(options).violation else { continue }
        print("broken promise: \(violation.promise)")
        exit(1)
    }
    do {
        try JournalSimulator.run(seed: seed)
    } catch {
        // Without the seed and the place, which precede the promise.
        print("broken promise:" + error.description.drop { $0 != ":" }.dropFirst())
        exit(1)
    }
}
