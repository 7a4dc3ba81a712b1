/// A point in time since 1970, or a duration. Nothing in this module reads a clock.
package typealias Microseconds = Int64

extension Microseconds {
    package static let second: Microseconds = 1_000_000
    package static let minute = 60 * second
    package static let hour = 60 * minute

    package var seconds: Double { Double(self) / 1e6 }
}
