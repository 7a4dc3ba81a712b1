internal import FoundationEssentials

/// The memory use of this process.
package enum ProcessMemory {
    /// The resident memory in bytes, as reported by Linux; 0 if /proc cannot be read.
    package static func residentBytes() -> UInt64 {
        guard let status = try? String(contentsOfFile: "/proc/self/status", encoding: .utf8),
            let line = status.split(separator: "\n").first(where: { $0.hasPrefix("VmRSS:") }),
            let kilobytes = line.split(whereSeparator: { $0 == " " || $0 == "\t" }).dropFirst().first
        else { return 0 }
        return (UInt64(kilobytes) ?? 0) * 1_024
    }
}
