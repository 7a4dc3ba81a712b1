package import Foundation

extension Data {
    /// Whether these bytes are in the mapping of a segment.
    package var isInSegment: Bool {
        get throws {
            let address = unsafe withUnsafeBytes { UInt(bitPattern: $0.baseAddress) }
            let maps = try String(contentsOfFile: "/proc/self/maps", encoding: .utf8)
            return maps.split(separator: "\n").contains { line in
                let bounds = line.prefix { $0 != " " }.split(separator: "-").compactMap {
                    UInt($0, radix: 16)
                }
                return (bounds[0]..<bounds[1]).contains(address) && line.contains("isthmus-value")
            }
        }
    }
}
