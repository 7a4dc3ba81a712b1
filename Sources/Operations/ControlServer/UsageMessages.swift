package import ControlAPI
internal import SwiftProtobuf
package import Wire

extension Isthmus_Control_V1_Usage {
    init(_ usage: NodeUsage) {
        self.init()
        (cpus, cpuShare, load) = (usage.cpus, usage.cpuShare, usage.load)
        (memoryUsedBytes, memoryTotalBytes) = (usage.memoryUsedBytes, usage.memoryTotalBytes)
        (memoryShare, diskShare, diskFreeBytes) = (usage.memoryShare, usage.diskShare, usage.diskFreeBytes)
        receivedBytesPerSecond = usage.receivedBytesPerSecond
        sentBytesPerSecond = usage.sentBytesPerSecond
        executors = usage.executors.map { executor in
            .with {
                ($0.pid, $0.cpu) = (executor.pid, executor.cpu)
                ($0.residentBytes, $0.peakBytes) = (executor.residentBytes, executor.peakBytes)
            }
        }
    }
}

extension Isthmus_Control_V1_Node {
    package var reportedUsage: NodeUsage? {
        guard hasUsage else { return nil }
        var made = NodeUsage()
        (made.cpus, made.cpuShare, made.load) = (usage.cpus, usage.cpuShare, usage.load)
        (made.memoryUsedBytes, made.memoryTotalBytes) = (usage.memoryUsedBytes, usage.memoryTotalBytes)
        made.memoryShare = usage.memoryShare
        (made.diskShare, made.diskFreeBytes) = (usage.diskShare, usage.diskFreeBytes)
        made.receivedBytesPerSecond = usage.receivedBytesPerSecond
        made.sentBytesPerSecond = usage.sentBytesPerSecond
        made.executors = usage.executors.map {
            var executor = NodeUsage.Executor(pid: $0.pid)
            (executor.cpu, executor.residentBytes, executor.peakBytes) = (
                $0.cpu, $0.residentBytes, $0.peakBytes
            )
            return executor
        }
        return made
    }
}
