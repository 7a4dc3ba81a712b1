import Foundation
import Isthmus

func registerPythonCallers(in registry: inout TaskRegistry) {
    // Evaluates a Python expression below `depth` further Swift functions.
    registry.register("evaluateBelow") { (expression: String, depth: Int) -> String in
        let client = try await TaskContext.current!.client
        if depth > 0 { return try await client.submit(.swift("evaluateBelow"), expression, depth - 1).value }
        return try await client.submit(.python("builtins:eval"), expression, [String: Int]()).value
    }
}

/// With `OWN_CLUSTER`, this program is a client and provides the functions too.
func runOwnClusterIfAsked(_ registry: TaskRegistry) async {
    let variables = ProcessInfo.processInfo.environment
    guard let mode = variables["OWN_CLUSTER"] else { return }
    // If the guard fails, this ends the chain of clusters.
    let depth = (variables["OWN_DEPTH"].flatMap { Int($0) } ?? 0) + 1
    if depth >= 3 {
        print("reached depth 3")
        exit(3)
    }
    unsafe setenv("OWN_DEPTH", "\(depth)", 1)
    if mode != "forgets" { await registry.serveIfExecutor() }
    do {
        let client = try await Client.makeEmbedded(
            slots: 1, python: variables["OWN_PYTHON"],
            swiftExecutable: variables["OWN_EXECUTOR"] ?? Client.thisExecutable)
        if let source = variables["OWN_SOURCE"] {
            print("value", try await client.submit(.python(source: source, name: "f"), as: Int.self).value)
        }
        print(try await client.submit(.swift("evaluateBelow"), "str(6 * 7)", 0, as: String.self).value)
        let count = TaskFunction.python(source: "def f(): yield from range(2)", name: "f")
        for try await item in try await client.stream(count, as: Int.self) { print(item) }
        await client.shutdown()
        exit(0)
    } catch {
        print(error)
        exit(1)
    }
}
