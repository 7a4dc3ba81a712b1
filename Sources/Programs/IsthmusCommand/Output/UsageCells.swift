internal import Wire

extension Pretty {
    /// About the machine or container of a worker.
    static var usageColumns: [Table.Column] {
        ["CPU", "LOAD", "RAM", "DISK", "NET IN", "NET OUT"].map(Table.Column.number)
    }

    static func usageCells(_ usage: NodeUsage?) -> [String] {
        guard let usage else { return usageColumns.map { _ in "" } }
        return [
            percent(usage.cpuShare), "\((usage.load * 10).rounded() / 10)", percent(usage.memoryShare),
            usage.hasDisk ? percent(usage.diskShare) : "", bytes(usage.receivedBytesPerSecond) + "/s",
            bytes(usage.sentBytesPerSecond) + "/s",
        ]
    }

    static func state(_ state: String, paused: [String]) -> String {
        paused.isEmpty ? state : "paused: " + paused.joined(separator: ", ")
    }
}
