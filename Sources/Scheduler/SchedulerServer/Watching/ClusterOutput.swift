// No client prints the output of jobs, steps, schedules, served queues and nested tasks as its own. So the
// program of an embedded cluster gets it, and prints it as the processes of a pool would.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension ClientPeer {
    /// "own" if the client prints the output of its tasks, and "all" if it also prints that of the cluster's.
    fileprivate var printedOutput: String? { hello.fields["output"]?.string }

    /// The parts that the client wants of the outcomes of the cluster's tasks, with their names in messages.
    fileprivate var forwardedParts: [OutcomePart: String] {
        var parts: [OutcomePart: String] = hello.fields["log"]?.flag == true ? [.log: "log"] : [:]
        if printedOutput == "all" {
            parts.merge([.standardOutput: "stdout", .standardError: "stderr"]) { $1 }
        }
        return parts
    }
}

extension Part {
    /// The clients that print the output of the cluster's tasks. O(clients).
    var printingClients: [ClientPeer] {
        guard configuration.isEmbedded else { return [] }
        return peers.allClients().filter { !$0.forwardedParts.isEmpty && $0.transport != nil }
    }

    /// Whether a client has yet to acknowledge output.
    func hasOutputOnItsWay() -> Bool {
        let printers = printingClients
        for printer in printers where printer.link.isDrained { printer.mayLackOutput = false }
        return printers.contains(where: \.mayLackOutput)
    }

    /// Call it once for each attempt that has ended with output.
    func forwardOutput(of task: TaskHandle, _ outcome: StoredRecord) {
        guard configuration.isEmbedded, tasks.holds(task), let owner = peers.client(tasks[task].client),
            owner.isJob || owner.isInsideTask || owner.batch?.kind == .detached,
            owner.printedOutput == nil || owner.hasLeft
        else { return }
        let name = Array(displayName(of: tasks[task]).utf8.prefix { $0 != 0 }) + [0]
        let printers = printingClients
        outcome.forEachPart { part, bytes in
            for printer in printers {
                guard let stream = printer.forwardedParts[part.kind] else { continue }
                let text = bytes()
                for start in stride(from: 0, to: text.count, by: Limits.serviceValueBytesMax) {
                    let piece = text[start...].prefix(Limits.serviceValueBytesMax)
                    printer.link.write(ServiceMessage(service: stream, name + piece))
                }
            }
        }
        for printer in printers { printer.mayLackOutput = true }
    }
}
