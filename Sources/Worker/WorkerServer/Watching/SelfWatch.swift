import Logging
import Metrics
import ObjectStore
import Posix
import TaskModel
import Wire

/// What a worker measures for its reports, and whether it is short of memory.
final class SelfWatch {
    /// The kernel counts cpu time in steps of 10 ms, so rates over less are noise.
    private static let intervalMin = Interval.milliseconds(500)

    private struct Totals {
        let at: Instant
        let cpuSeconds: Double
        let network: (received: Double, sent: Double)
    }

    var output = OutputRelay()
    var stacks = StackRequests()
    let outcomes = Counter(label: "isthmus_worker_attempts_finished_total")

    private let pause: MemoryPause
    private let logger: Logger
    private let disk: DiskMeter
    private lazy var machine = MachineMeter()
    private var last: Totals?
    /// By the generation of the process.
    private var executors: [UInt32: (cpuSeconds: Double, peakBytes: UInt64)] = [:]
    private var usage = NodeUsage()
    private var isShort = false

    init(_ configuration: WorkerConfiguration, logger: Logger) {
        pause = configuration.memoryPause
        self.logger = logger
        disk = DiskMeter(folder: configuration.objects.spillFolder)
    }

    func fields(_ processes: [ExecutorProcess], now: Instant) -> [Field] {
        if last.map({ now - $0.at >= Self.intervalMin }) ?? true {
            // The first rates are 0.
            let seconds = last.map { Double((now - $0.at).nanoseconds) / 1e9 } ?? .infinity
            measureMachine(over: seconds, now: now)
            measure(processes, over: seconds)
            judgeMemory()
        }
        return usage.fields + [Field("short_of_memory", .flag(isShort))]
    }

    private func measureMachine(over seconds: Double, now: Instant) {
        let (cpu, memory) = (machine.cpu, machine.memory)
        let totals = Totals(at: now, cpuSeconds: cpu.seconds, network: machine.network)
        let before = last ?? totals
        last = totals
        (usage.cpus, usage.load) = (cpu.count, machine.load)
        usage.cpuShare = min((totals.cpuSeconds - before.cpuSeconds) / seconds / cpu.count, 1)
        (usage.memoryUsedBytes, usage.memoryTotalBytes) = (memory.usedBytes, memory.totalBytes)
        usage.memoryShare = Double(memory.usedBytes) / max(1, Double(memory.totalBytes))
        // A sum falls when an interface is removed.
        func rate(_ bytes: Double) -> UInt64 { UInt64(exactly: (bytes / seconds).rounded()) ?? 0 }
        usage.receivedBytesPerSecond = rate(totals.network.received - before.network.received)
        usage.sentBytesPerSecond = rate(totals.network.sent - before.network.sent)
        let spill = disk.latest(now: now)
        (usage.diskShare, usage.diskFreeBytes) = (spill?.usedShare ?? 0, spill?.freeBytes ?? 0)
    }

    private func measure(_ processes: [ExecutorProcess], over seconds: Double) {
        let known = executors
        (executors, usage.executors) = ([:], [])
        for process in processes {
            let before = known[process.generation] ?? (cpuSeconds: 0, peakBytes: 0)
            let descendants = MemoryUse.descendants(of: process.processID)
            let cpuSeconds = ([process.processID] + descendants).reduce(0) { $0 + Self.cpuSeconds(of: $1) }
            var executor = NodeUsage.Executor(pid: UInt32(process.processID))
            executor.cpu = (cpuSeconds - before.cpuSeconds) / seconds
            executor.residentBytes = descendants.isEmpty ? process.residentBytes : process.residentBytesOfTree
            executor.peakBytes = max(before.peakBytes, executor.residentBytes)
            // The kernel also knows of peaks between two reports. An idle process has had none.
            if cpuSeconds != before.cpuSeconds, let peak = KernelFile("/proc/\(executor.pid)/status")["VmHWM"]
            {
                executor.peakBytes = max(executor.peakBytes, peak << 10)
            }
            executors[process.generation] = (cpuSeconds, executor.peakBytes)
            usage.executors.append(executor)
        }
    }

    /// With the children that the process has waited for: the fields 14 to 17 in proc_pid_stat(5).
    private static func cpuSeconds(of process: Int32) -> Double {
        // The second field is a name in parentheses, which may contain anything.
        guard let line = try? readSmallFile("/proc/\(process)/stat"),
            let name = line.lastIndex(of: UInt8(ascii: ")"))
        else { return 0 }
        let fields = line[name...].split(separator: UInt8(ascii: " "), maxSplits: 16).dropFirst(12).prefix(4)
        return fields.reduce(0) { $0 + KernelFile.seconds(ticks: String(decoding: $1, as: UTF8.self)) }
    }

    private func judgeMemory() {
        guard pause.isShort(usage, wasShort: isShort) != isShort else { return }
        isShort.toggle()
        logger.log(
            level: isShort ? .warning : .notice,
            isShort
                ? "short of memory: taking no more tasks, or one at a time if no other worker can run them"
                : "no longer short of memory: taking tasks again",
            metadata: [
                "used": "\(sizeText(Int(clamping: usage.memoryUsedBytes)))",
                "of": "\(sizeText(Int(clamping: usage.memoryTotalBytes)))",
                "executors": "\(sizeText(Int(clamping: usage.executorBytes)))", "option": "--memory-pause",
            ])
    }
}
