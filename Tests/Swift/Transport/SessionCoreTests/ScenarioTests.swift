import Foundation
import Testing

/// Runs each text file in `Scenarios`, and compares the actions of the core with the expected ones. With
/// `BLESS=1`, the files are updated instead. Check the difference before committing it.
@Suite struct ScenarioTests {
    static let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Scenarios")

    static let names: [String] = {
        let files = (try? FileManager.default.contentsOfDirectory(atPath: folder.path)) ?? []
        return files.filter { $0.hasSuffix(".txt") }.sorted()
    }()

    @Test func thereAreScenarios() {
        #expect(Self.names.count >= 15)
    }

    @Test(arguments: names) func scenario(_ name: String) throws {
        let file = Self.folder.appending(path: name)
        let text = try String(contentsOf: file, encoding: .utf8)
        let parts = text.components(separatedBy: "\n----\n")
        let transcript = try SessionScript.run(parts[0])
        if ProcessInfo.processInfo.environment["BLESS"] == "1" {
            try "\(parts[0])\n----\n\(transcript)".write(to: file, atomically: true, encoding: .utf8)
        } else {
            #expect(parts.count == 2, "\(name) has no expected transcript below a line ----")
            #expect(transcript == parts.last)
        }
    }
}
