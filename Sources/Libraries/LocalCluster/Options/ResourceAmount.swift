internal import ArgumentParser
internal import TaskModel

/// An amount such as "gpu=2", "cpu=7.5" or "memory=16GB". Memory is stored in bytes, everything else in
/// thousandths.
package struct ResourceAmount: Hashable {
    package let name: String
    package let amount: UInt64
    /// The original text.
    package let text: String

    /// Common misspellings. No task asks for these names, so a worker would offer the resource in vain.
    private static let misspelt = [
        "cpus": "cpu", "core": "cpu", "cores": "cpu", "gpus": "gpu", "mem": "memory", "ram": "memory",
    ]

    package static func parse(_ text: String) throws -> ResourceAmount {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty, !parts[1].isEmpty else {
            throw ValidationError("give name=amount, for example gpu=2, cpu=7.5 or memory=16GB")
        }
        let name = String(parts[0])
        guard OptionChecks.isAskable(name) else { throw ValidationError(OptionChecks.askable) }
        let lower = name.lowercased()
        let right = misspelt[lower] ?? (["cpu", "gpu", "memory"].contains(lower) ? lower : name)
        guard right == name else { throw ValidationError("the resource is called \(right)") }
        return ResourceAmount(name: name, amount: try amount(of: name, String(parts[1])), text: text)
    }

    private static func amount(of name: String, _ text: String) throws -> UInt64 {
        if name == "memory" {
            let bytes = try ByteCount.parse(text).bytes
            guard bytes <= Limits.resourceAmountMax else {
                throw ValidationError("memory is at most \(Limits.resourceAmountMax) bytes")
            }
            return bytes
        }
        let most = Limits.resourceAmountMax / 1_000
        guard let value = Double(text), value >= 0, value <= Double(most) else {
            throw ValidationError("the amount is a number from 0 to \(most)")
        }
        let thousandths = UInt64((value * 1_000).rounded())
        if value > 0, thousandths == 0 {
            throw ValidationError("\(name) is counted in thousandths, and this is less than one")
        }
        if name == "gpu", thousandths % 1_000 != 0 {
            throw ValidationError("a worker offers whole gpus")
        }
        if name == "gpu", thousandths > 1_000 * UInt64(Limits.devicesPerWorkerMax) {
            throw ValidationError(
                "a worker offers up to \(Limits.devicesPerWorkerMax) gpus; start several workers")
        }
        return thousandths
    }
}

/// A size such as "500MB", "2 gb", "2G", "2Gi" or "2GiB", or a plain number of bytes.
/// `python/src/isthmus/_values/requirements.py` accepts the same.
package struct ByteCount: Hashable {
    package let bytes: UInt64

    private static let units: [(String, UInt64)] = [
        ("KI", 1 << 10), ("MI", 1 << 20), ("GI", 1 << 30), ("TI", 1 << 40),
        ("K", 1_000), ("M", 1_000_000), ("G", 1_000_000_000), ("T", 1_000_000_000_000),
    ]

    package static func parse(_ text: String) throws -> ByteCount {
        var words = text.uppercased().filter { $0 != " " }
        if words.hasSuffix("B") { words.removeLast() }
        let unit = units.first { words.hasSuffix($0.0) }
        let number = words.dropLast(unit?.0.count ?? 0)
        let scale = Double(unit?.1 ?? 1)
        guard number.allSatisfy({ $0.isNumber || $0 == "." }), let value = Double(number), value > 0,
            value * scale >= 1, value * scale < 1e18
        else {
            throw ValidationError("give a size such as 500MB or 2GiB, or a number of bytes, from 1")
        }
        return ByteCount(bytes: UInt64(value * scale))
    }

    /// Parses the memory limit of an executor, which needs some memory for itself.
    static func ofExecutor(_ text: String) throws -> ByteCount {
        let size = try parse(text)
        guard size.bytes >= Limits.executorMemoryMin else {
            throw ValidationError(
                "an executor takes about 20 MB before it runs anything: give at least "
                    + "\(Limits.executorMemoryMin >> 20)MiB")
        }
        return size
    }
}
