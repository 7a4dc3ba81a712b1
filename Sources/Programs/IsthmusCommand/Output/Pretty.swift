internal import LocalCluster
internal import TaskModel

/// Formats quantities for people.
enum Pretty {
    /// For example "850 µs", "12 ms", "3.4 s", "2 min", "1 h 05 min" or "3 d 4 h".
    static func duration(microseconds: UInt64) -> String {
        let milliseconds = microseconds / 1_000
        let seconds = milliseconds / 1_000
        if microseconds < 1_000 { return "\(microseconds) µs" }
        if milliseconds < 1_000 { return "\(milliseconds) ms" }
        if seconds < 10 { return "\(seconds).\(milliseconds % 1_000 / 100) s" }
        if seconds < 120 { return "\(seconds) s" }
        if seconds < 3_600 { return "\(seconds / 60) min" }
        if seconds < 86_400 { return "\(seconds / 3_600) h \(twoDigits(seconds / 60 % 60)) min" }
        return "\(seconds / 86_400) d \(seconds / 3_600 % 24) h"
    }

    static func bytes(_ count: UInt64) -> String { sizeText(count, .table) }

    /// For example "40%". Only nothing at all is "0%".
    static func percent(_ share: Double) -> String {
        share > 0 && share < 0.01 ? "<1%" : "\(Int((share * 100).rounded()))%"
    }

    /// For example "1 worker" or "2 workers".
    static func count(_ number: some BinaryInteger, _ noun: String) -> String {
        "\(number) \(noun)\(number == 1 ? "" : "s")"
    }

    /// Removes control characters from text that others have chosen. A name must not move the cursor or
    /// change colours of the terminal.
    static func harmless(_ text: String) -> String { text.replacingControls { _ in "\u{FFFD}" } }

    /// Like `harmless`, but shows which characters they are, as in `\n`.
    static func escaped(_ text: String) -> String { text.escapingControls() }

    private static func twoDigits(_ number: UInt64) -> String { number < 10 ? "0\(number)" : "\(number)" }
}
