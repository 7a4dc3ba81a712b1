import Foundation

/// The text files in the folder `Scenarios` beside a test. Each has commands for a core, a line `----`, and
/// the expected actions. `BLESS=1` in the environment rewrites those; read the difference before committing.
package struct Scenarios: Sendable {
    private let folder: URL

    package init(beside file: String = #filePath) {
        folder = URL(filePath: file).deletingLastPathComponent().appending(path: "Scenarios")
    }

    package var names: [String] {
        let files = (try? FileManager.default.contentsOfDirectory(atPath: folder.path)) ?? []
        return files.filter { $0.hasSuffix(".txt") }.sorted()
    }

    /// Passes each command to `perform`, which returns the actions. Throws at the first unexpected one.
    package func check(_ name: String, perform: (String) throws -> [String]) throws {
        let file = folder.appending(path: name)
        let expected = try String(contentsOf: file, encoding: .utf8).components(separatedBy: "\n")
        var (actual, actions) = ([String](), [String]())
        var isAnswer = false
        for line in expected {
            if line == "----" {
                actual += [line] + (actions.isEmpty ? ["nothing"] : actions)
                (isAnswer, actions) = (true, [])
            } else if line.isEmpty || line.hasPrefix("#") {
                isAnswer = false
                actual.append(line)
            } else if !isAnswer {
                actions += try perform(line).flatMap { $0.components(separatedBy: "\n") }
                actual.append(line)
            }
        }
        guard actions.isEmpty else { throw ScenarioError("\(name): the last commands lack a line ----") }
        if ProcessInfo.processInfo.environment["BLESS"] == "1" {
            try actual.joined(separator: "\n").write(to: file, atomically: true, encoding: .utf8)
        } else if actual != expected {
            let same = zip(actual, expected).prefix(while: ==).count
            throw ScenarioError(
                "\(name):\(same + 1): expected `\(expected.dropFirst(same).first ?? "")`, but got "
                    + "`\(actual.dropFirst(same).first ?? "")`; run with BLESS=1 if that is right")
        }
    }
}

package struct ScenarioError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
