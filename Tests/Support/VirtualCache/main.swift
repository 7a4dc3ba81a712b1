// Prints the history of a simulated cache under faults, for the checkers in Tests/kit/histories:
//
//     VirtualCache LEVEL REPLICAS SEED [lease | read-lease | epoch | fill-lease]
//
// It fails if the cache does not come to rest after the faults.

import CacheCore
import Glibc
import TaskModel

extension World {
    private var living: [Machine] { machines.filter { $0.isAlive && !$0.isDraining } }

    func causeFaults() {
        guard hasFaults else { return }
        after(dice.number(0.3...3), causeFaults)
        guard let machine = dice.pick(living), let other = dice.pick(living) else { return }
        let until = now + dice.number(0.2...5)
        switch dice.next() % 8 {
        case 0:
            addMachine()
            kill(machine)
        case 1 where living.count > 2:
            machine.isDraining = true
            turn(of: machine, .drainRequested)
        case 1, 2: if living.count < 6 { addMachine() }
        case 3: machine.pausedUntil = max(until, machine.pausedUntil)
        case 4: machine.isolatedUntil = max(until, machine.isolatedUntil)
        case 5: cuts.append(([machine.id, other.id], until))
        case 6: cuts.append(([machine.id, 0], until))
        default: failOver(taking: dice.number(0.1...2.5))
        }
    }

    /// What is still wrong after the faults have ended.
    func restlessness() -> String? {
        let wanted = settings.replicas == 0 ? living.count : min(settings.replicas, living.count)
        if machines.contains(where: { $0.isAlive && $0.isDraining }) { return "a drain has not ended" }
        return stored.shards.first { $0.members.count != wanted || !$0.learners.isEmpty || $0.successor != 0 }
            .map { "a shard is still moving: \($0)" }
    }

    /// Reads each key at each node. Returns whether all have answered.
    func readFinally() -> Bool {
        for machine in living {
            for key in ["k0", "k1", "k2", "k3"] {
                clients[0].get(key, finallyAt: machine)
                run(for: 0.1)
                guard clients[0].isIdle else { return false }
            }
        }
        return true
    }
}

func fail(_ text: String) -> Never {
    print(text)
    exit(1)
}

let words = CommandLine.arguments
guard words.count >= 4, let level = Consistency(rawValue: words[1]), let replicas = Int(words[2]),
    let seed = UInt64(words[3]), words.count == 4 || Safeguard(rawValue: words[4]) != nil
else { fail("usage: VirtualCache LEVEL REPLICAS SEED [SAFEGUARD]; 0 replicas are all") }

let settings = CacheSettings(level, replicas: replicas, bytesMax: 1 << 30, staleness: .seconds(1))
let world = World(seed: seed, settings, without: words.count > 4 ? Safeguard(rawValue: words[4]) : nil)
for _ in 0..<4 { world.addMachine() }
world.watchSessions()
world.clients = (0..<6).map { Client($0, in: world) }
for client in world.clients { client.work() }
world.after(1, world.causeFaults)
world.run(for: 40)
world.hasFaults = false
world.run(for: 5)
for client in world.clients { client.isStopped = true }
world.run(for: 20)
if world.without == nil {
    if let trouble = world.restlessness() { fail(trouble) }
    if !world.readFinally() { fail("a read is not answered after the faults have ended") }
}
print(world.history.joined(separator: "\n"))
