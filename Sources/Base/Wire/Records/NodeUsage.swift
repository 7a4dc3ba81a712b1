import TaskModel

/// What a worker reports about its machine or container. Rates are those since the report before.
package struct NodeUsage: Hashable, Sendable, Codable {
    /// An executor with its child processes.
    package struct Executor: Hashable, Sendable, Codable {
        package var pid: UInt32
        /// 1 for one busy cpu.
        package var cpu = 0.0
        package var residentBytes: UInt64 = 0
        package var peakBytes: UInt64 = 0

        package init(pid: UInt32) { self.pid = pid }
    }

    package var cpus = 0.0
    /// Shares are from 0 to 1.
    package var cpuShare = 0.0
    package var load = 0.0
    package var memoryShare = 0.0
    package var memoryUsedBytes: UInt64 = 0
    package var memoryTotalBytes: UInt64 = 0
    /// Of the disk for spilling. Both are 0 if that is not known.
    package var diskShare = 0.0
    package var diskFreeBytes: UInt64 = 0
    package var receivedBytesPerSecond: UInt64 = 0
    package var sentBytesPerSecond: UInt64 = 0
    package var executors: [Executor] = []

    package init() {}

    package var hasDisk: Bool { diskShare > 0 || diskFreeBytes > 0 }
}

extension NodeUsage {
    private static let executorBytes = 24

    /// They are sent in thousandths, so none can be negative or infinite.
    private static var fractions: [(name: String, path: WritableKeyPath<Self, Double>, most: Double)] {
        [
            ("cpus", \.cpus, .infinity), ("cpu_share", \.cpuShare, 1), ("load", \.load, .infinity),
            ("memory_share", \.memoryShare, 1), ("disk_share", \.diskShare, 1),
        ]
    }

    private static var counts: [(name: String, path: WritableKeyPath<Self, UInt64>)] {
        [
            ("memory_used", \.memoryUsedBytes), ("memory_total", \.memoryTotalBytes),
            ("disk_free", \.diskFreeBytes), ("received", \.receivedBytesPerSecond),
            ("sent", \.sentBytesPerSecond),
        ]
    }

    private static func thousandths(_ number: Double) -> UInt32 {
        number > 0 ? UInt32(min(number * 1_000 + 0.5, Double(UInt32.max))) : 0
    }

    /// For a `report`.
    package var fields: [Field] {
        var list = ByteWriter()
        for executor in executors.prefix(Limits.fieldValueBytesMax / Self.executorBytes) {
            list.uint32(executor.pid)
            list.uint32(Self.thousandths(executor.cpu))
            list.uint64(executor.residentBytes)
            list.uint64(executor.peakBytes)
        }
        var fields = Self.counts.map { Field($0.name, .unsigned(self[keyPath: $0.path])) }
        for (name, path, _) in Self.fractions {
            fields.append(Field(name, .unsigned(UInt64(Self.thousandths(self[keyPath: path])))))
        }
        return fields + [Field("executors", .bytes(list.bytes))]
    }

    /// Nil if the report has none.
    package init?(_ fields: [Field]) throws(WireError) {
        guard case .bytes(let list)? = fields["executors"]?.value else { return nil }
        for (name, path) in Self.counts { self[keyPath: path] = fields[name]?.unsigned ?? 0 }
        for (name, path, most) in Self.fractions {
            self[keyPath: path] = min(Double(UInt32(clamping: fields[name]?.unsigned ?? 0)) / 1_000, most)
        }
        // Bytes have no padding, so all of the span is initialised.
        var reader = unsafe ByteReader(list.span.bytes)
        while reader.remaining > 0 {
            var executor = Executor(pid: try reader.uint32("process"))
            executor.cpu = Double(try reader.uint32("cpu")) / 1_000
            executor.residentBytes = try reader.uint64("resident memory")
            executor.peakBytes = try reader.uint64("peak memory")
            executors.append(executor)
        }
    }
}
