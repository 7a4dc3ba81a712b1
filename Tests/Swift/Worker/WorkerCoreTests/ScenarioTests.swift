import Foundation
import Testing

/// Each file in `Scenarios` contains commands, a line `----`, and the expected actions of the worker. Run
/// with BLESS=1 in the environment to update the expected actions. Check the difference before committing
/// it.
@Suite struct ScenarioTests {
    private static let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(
        path: "Scenarios")

    static var files: [String] {
        let names =
            (try? FileManager.default.contentsOfDirectory(atPath: folder.path(percentEncoded: false))) ?? []
        return names.filter { $0.hasSuffix(".txt") }.sorted()
    }

    @Test func thereAreScenarios() {
        #expect(Self.files.count >= 15)
    }

    @Test(arguments: files) func scenario(_ file: String) throws {
        let url = Self.folder.appending(path: file)
        let text = try String(contentsOf: url, encoding: .utf8)
        let replayed = try replay(text)
        if ProcessInfo.processInfo.environment["BLESS"] == "1" {
            try replayed.write(to: url, atomically: true, encoding: .utf8)
        } else {
            #expect(text == replayed, "run with BLESS=1 if this is what it should do")
        }
    }

    /// The same text with the actual actions of the worker. Comments and blank lines are preserved.
    private func replay(_ text: String) throws -> String {
        var world: ScenarioWorld?
        var lines: [String] = []
        var printed: [String] = []
        var isAnswer = false
        for line in text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init) {
            if line == "----" {
                isAnswer = true
                lines.append(line)
                lines += printed.isEmpty ? ["nothing"] : printed
                printed = []
            } else if line.isEmpty || line.hasPrefix("#") {
                isAnswer = false
                lines.append(line)
            } else if !isAnswer {
                if line.hasPrefix("worker ") { world = try ScenarioWorld(line) }
                guard world != nil else { throw ScenarioError("a story begins with the command worker") }
                printed += try world!.run(line)
                lines.append(line)
            }
        }
        #expect(printed.isEmpty, "the last commands have no ---- behind them")
        return lines.joined(separator: "\n")
    }
}
