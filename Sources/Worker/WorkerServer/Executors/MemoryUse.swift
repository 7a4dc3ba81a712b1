import Posix

/// The resident memory of processes, as reported by the kernel.
enum MemoryUse {
    private static let pageBytes = UInt64(Machine.pageBytes)
    /// How many descendants are examined. If a task has more child processes, the others are not counted.
    private static let processesMax = 256

    /// The resident memory of a process plus the memory that its descendants do not share; 0 if the process
    /// has ended.
    static func resident(ofTree process: Int32) -> UInt64 {
        var bytes = pages(process)?.resident ?? 0
        for child in descendants(of: process) {
            if let use = pages(child) { bytes += use.resident &- min(use.shared, use.resident) }
        }
        return bytes
    }

    static func descendants(of process: Int32) -> [Int32] {
        var (pending, found) = (children(of: process), [Int32]())
        while let child = pending.popLast(), found.count < processesMax {
            found.append(child)
            pending.append(contentsOf: children(of: child))
        }
        return found
    }

    static func resident(of process: Int32) -> UInt64 { pages(process)?.resident ?? 0 }

    private static func pages(_ process: Int32) -> (resident: UInt64, shared: UInt64)? {
        let numbers = read("/proc/\(process)/statm").split(separator: " ")
        guard numbers.count > 2, let resident = UInt64(numbers[1]), let shared = UInt64(numbers[2]) else {
            return nil
        }
        return (resident * pageBytes, shared * pageBytes)
    }

    /// The children of the main thread only, because that is the one that runs tasks.
    private static func children(of process: Int32) -> [Int32] {
        read("/proc/\(process)/task/\(process)/children").split(separator: " ").compactMap { Int32($0) }
    }

    private static func read(_ path: String) -> String {
        guard let bytes = try? readSmallFile(path) else { return "" }
        return String(decoding: bytes, as: UTF8.self)
    }
}
