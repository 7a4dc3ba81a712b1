internal import Glibc

/// A file of words and numbers in /proc or /sys. It is empty if it cannot be read.
package struct KernelFile {
    /// Enough for the lines of thousands of cpus or interfaces.
    private static let bytesMax = 1 << 20
    private static let ticksPerSecond = Double(sysconf(Int32(_SC_CLK_TCK)))

    private let lines: [ArraySlice<UInt8>]

    package init(_ path: String) {
        lines = ((try? readFile(path, bytesMax: Self.bytesMax)) ?? []).split(separator: UInt8(ascii: "\n"))
    }

    /// Converts a count of the kernel's clock ticks.
    package static func seconds(ticks: String) -> Double { Double(UInt64(ticks) ?? 0) / ticksPerSecond }

    package var words: [String] { rows().flatMap { $0 } }

    /// The number after a key at the start of a line.
    package subscript(key: String) -> UInt64? { words(after: key).first.flatMap { UInt64($0) } }

    func words(after key: String) -> ArraySlice<String> {
        rows(startingWith: key).first { $0.first == key }?.dropFirst() ?? []
    }

    /// The words of each line. Colons separate words too.
    func rows(startingWith prefix: String = "") -> [[String]] {
        lines.filter { $0.starts(with: prefix.utf8) }.map { line in
            line.split { $0 <= UInt8(ascii: " ") || $0 == UInt8(ascii: ":") }
                .map { String(decoding: $0, as: UTF8.self) }
        }
    }
}
