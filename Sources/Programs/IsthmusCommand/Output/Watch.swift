internal import ArgumentParser
internal import LocalCluster
internal import Posix

/// The option `--watch`, which repeats the output until Ctrl-C.
struct WatchOptions: ParsableArguments {
    @Flag(help: "Show it again each second, until Ctrl-C.") var watch = false

    /// Calls `show` once, or repeatedly with `--watch`. On a terminal, the new output replaces the old one;
    /// elsewhere, a blank line separates them.
    func repeating(_ show: () async throws -> Void) async throws {
        try await show()
        while watch {
            try await Task.sleep(for: .seconds(1))
            try Screen.draw(StandardStream.output.isTerminal ? Self.clear : "\n")
            try await show()
        }
    }

    /// Moves the cursor to the top left corner and clears the screen.
    private static let clear = "\u{1B}[H\u{1B}[2J"
}
