internal import ArgumentParser

/// The value of `--gang-ports`.
enum GangPorts {
    static let variable = "ISTHMUS_GANG_PORTS"
    /// Rank 0 alone has PyTorch's store, `rank.port`, XGBoost's tracker and a port of its own.
    private static let countMin = 4

    static func parse(_ text: String) throws -> String {
        let ends = text.split(separator: "-", omittingEmptySubsequences: false).map { UInt16($0) }
        guard ends.count == 2, let first = ends[0], let last = ends[1], first > 0,
            Int(last) - Int(first) + 1 >= countMin
        else {
            throw ValidationError("give at least \(countMin) ports as FIRST-LAST, such as 7100-7199")
        }
        return "\(first)-\(last)"
    }
}
