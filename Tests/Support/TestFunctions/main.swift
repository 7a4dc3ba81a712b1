import Foundation
import Isthmus
import IsthmusGraph
import Synchronization
import TestSupport

// Functions for the tests of the Swift client. There is one for each kind of behaviour.

struct Oops: Error, CustomStringConvertible {
    let description: String
}

struct Point: Codable, Sendable {
    var x: Double
    var y: Double
}

struct Trained: Codable, Sendable {
    var path: String?
    var url: URL?
}

var registry = TaskRegistry()
registry.register(SwiftFunction<() -> Int>("answer")) { 42 }
registry.register("tokenize") { (text: String) -> [String] in text.split(separator: " ").map(String.init) }
registry.register(SwiftFunction<(Int, Int) -> Int>("add")) { a, b in a + b }
registry.register(SwiftFunction<(Point, Double?) -> Point>("mirrored")) { point, scale in
    await Task.yield()
    return Point(x: point.y * (scale ?? 1), y: point.x * (scale ?? 1))
}
registry.register("total") { (numbers: [Double]) in numbers.reduce(0, +) }
registry.register("reversed") { (numbers: [Int]) -> [Int] in numbers.reversed() }
registry.register("flipped") { (point: Point) in Point(x: point.y, y: point.x) }
registry.register(SwiftFunction<(Int) -> Int>("add1")) { a in a + 1 }
registry.register("nothing") { (_: Int) in }
registry.register("throws") { (text: String) throws -> Int in throw Oops(description: text) }
struct EmptyShelf: LocalizedError { var errorDescription: String? { "the shelf is empty" } }
registry.register("throwsLocalized") { (_: Int) throws -> Int in throw EmptyShelf() }
registry.register("traps") { (index: Int) -> Int in
    print("about to trap")
    guard [1, 2, 3].indices.contains(index) else { fatalError("the index is out of range") }
    return index
}
registry.register("exits") { (code: Int32) -> Int in exit(code) }
/// Creates a file to signal that it is running.
registry.register("sleeps") { (seconds: Double, marker: String) async throws -> String in
    _ = FileManager.default.createFile(atPath: marker, contents: nil)
    try await Task.sleep(for: .seconds(seconds))
    return "slept"
}
registry.register("spins") { (_: Double, marker: String) -> Int in
    _ = FileManager.default.createFile(atPath: marker, contents: nil)
    while true {}
}
registry.register(SwiftFunction<(String) -> Void>("prints")) { text in
    print(text)
    print("without an end", terminator: "")
    FileHandle.standardError.write(Data("to standard error\n".utf8))
}
registry.register("sum") { (array: NDArray) throws -> Double in
    try array.elements(as: Double.self).reduce(0, +)
}
registry.register("bytes") { (count: Int) in [UInt8](repeating: 7, count: count) }
registry.register("sameData") { (data: Data) in data }
registry.register("sameArray") { (array: NDArray) in array }
registry.register("countBytes") { (parts: [Data]) in parts.reduce(0) { $0 + $1.count } }
/// Whether both arguments are views, and whether a write to the first leaves the second unchanged.
registry.register("scribble") { (first: Data, second: Data) throws -> [Bool] in
    var first = first
    let areViews = try first.isInSegment && second.isInSegment
    first[0] = 255
    return [areViews, first[0] == 255 && second[0] == 0]
}
registry.register("odd") { (number: Int) throws -> Int in
    if number % 2 == 0 { throw Oops(description: "\(number) is even") }
    return number
}
/// Waits for tasks that it submits itself.
registry.register("fib") { (n: Int) async throws -> Int in
    guard n > 1, let client = try await TaskContext.current?.client else { return n }
    let a = try await client.submit(.swift("fib"), n - 1, as: Int.self)
    let b = try await client.submit(.swift("fib"), n - 2, as: Int.self)
    return try await a.value + b.value
}
registry.register("context") { () -> [String] in
    let context = TaskContext.current
    return [context?.task ?? "", "\(context?.attempt ?? 0)"] + TaskContext.currentDevices
}
/// Set by the initializer of a session.
let prepared = Mutex("")
registry.register("prepare") { (text: String) throws in
    if text.isEmpty { throw Oops(description: "nothing to prepare") }
    prepared.withLock { $0 = text }
}
registry.register("prepared") { () in prepared.withLock { $0 } }
registry.register("pid") { () in getpid() }
registry.register("preparedInside") { () async throws -> String in
    try await TaskContext.current!.client.submit(.swift("prepared"), as: String.self).value
}
registry.register("callPython") { (path: String, depth: Int) async throws -> [String] in
    let client = try await TaskContext.current!.client
    let task = try await client.submit(.python(path), depth, as: [String].self).value
    return try await task + client.enqueue(.python(path), 0).result(as: [String].self)
}
registry.register("later") { (date: Date, seconds: Double) in date.addingTimeInterval(seconds) }
registry.register("echo") { (value: DynamicValue) in value }
registry.register("draw", parameters: ["weights", "count"]) { (_: [String: Int], count: Int?) in
    Array(repeating: Int.random(in: 0...Int.max), count: count ?? 1)
}
registry.register("settings") { () -> [String?] in
    let environment = ProcessInfo.processInfo.environment
    return [environment["BLEND_STRENGTH"], environment["BLEND_RECIPE_FILE_PATH"]]
}
registry.register("load") { (reversedPath: String) -> Bool in
    // Safe: the handle is only compared.
    unsafe dlopen(String(reversedPath.reversed()), RTLD_NOW) != nil
}
// Says that it has begun, and then waits until the test lets it end.
registry.register("drawSlowly") { (name: String) async throws -> Int in
    guard let client = try await TaskContext.current?.client else { throw Oops(description: "not in a task") }
    try await client.event("\(name) began").set()
    try await client.event("\(name) may end").wait()
    return Int.random(in: 0...Int.max)
}
// Writes the rate to the file `model` in a folder, and returns what leads there in the given way.
registry.register("train") {
    (rate: Double, way: String, reversedFolder: String) throws -> [String: Trained] in
    let folder = String(reversedFolder.reversed())
    let file = URL(filePath: "model", relativeTo: URL(filePath: folder, directoryHint: .isDirectory))
    try Data("\(rate)".utf8).write(to: file)
    let ways = ["text": Trained(path: file.path), "URL": Trained(url: file), "folder": Trained(path: folder)]
    return ways.filter { $0.key == way }
}
registerServiceFunctions(in: &registry)
registerStreams(&registry)
registerActors(in: &registry)
if CommandLine.arguments.dropFirst().first == "forward" {
    // A client that prints the output of its tasks.
    let client = try await Client(connecting: CommandLine.arguments[2], forwardOutput: true)
    print("before")
    _ = try await client.submit(.swift("prints"), "from Swift", as: NoValue.self).value
    let tea = TaskOptions(name: "tea")
    _ = try await client.submit(.python("builtins:print"), "is\n", "ready", as: NoValue.self, options: tea)
        .value
    await client.shutdown()
    exit(0)
}
if CommandLine.arguments.dropFirst().first == "interpreter" {
    // Defines the functions of a source text, calls those that are named, and prints their names in between.
    let client = try await Client(connecting: CommandLine.arguments[2])
    try await client.python.exec(CommandLine.arguments[3])
    for name in CommandLine.arguments.dropFirst(4) {
        print(name)
        try await client.python[dynamicMember: name]()
    }
    await client.shutdown()
    exit(0)
}
if CommandLine.arguments.dropFirst().first == "embedded" {
    let client = try await Client.makeEmbedded(
        slots: 1, python: CommandLine.arguments[2], binary: CommandLine.arguments[3])
    _ = try await client.submit(.python("builtins:print"), "at work", as: NoValue.self).value
    await client.shutdown()
    print("the end")
    exit(0)
}
if CommandLine.arguments.dropFirst().first == "flow", let bytes = Int(CommandLine.arguments[4]) {
    try await runFlowClient(address: CommandLine.arguments[2], keys: CommandLine.arguments[3], bytes: bytes)
    exit(0)
}
if CommandLine.arguments.dropFirst().first == "map" {
    // A client that prints the first byte of each large result of a map.
    let client = try await Client(connecting: CommandLine.arguments[2])
    let logs = repeatElement(CommandLine.arguments[3], count: 12)
    let late = TaskFunction.python("kit.stores:first_is_last")
    for try await value in client.map(late, over: 0..., logs, as: Data.self, options: TaskOptions(retries: 1))
    {
        print(value.first ?? .max)
    }
    await client.shutdown()
    exit(0)
}
if CommandLine.arguments.dropFirst().first == "shutdown" {
    // A client that reads large values only after its shutdown, and prints their sizes.
    let client = try await Client(connecting: CommandLine.arguments[2])
    var tasks: [RemoteTask<Data>] = []
    for _ in 0..<12 {
        tasks.append(try await client.submit(.python("builtins:bytes"), 4 << 20, as: Data.self))
    }
    await client.shutdown()
    for task in tasks { print(try await task.value.count) }
    exit(0)
}
if CommandLine.arguments.dropFirst().first == "refetch" {
    // A client that awaits the same large value once for each line of its input.
    let client = try await Client(connecting: CommandLine.arguments[2])
    let task = try await client.submit(.python("kit.stores:once"), CommandLine.arguments[3], as: NDArray.self)
    var answer = "ended after attempt \(try await task.outcome.attempt)"
    while true {
        FileHandle.standardOutput.write(Data("\(answer)\n".utf8))
        if readLine() == nil { exit(0) }
        do {
            answer = "value \(try await task.value.elements(as: Int64.self)[0])"
        } catch IsthmusError.valueLost {
            answer = "lost"
        }
    }
}
registerMetricFunctions(in: &registry)
registerFrameFunctions(in: &registry)
registerSpans(in: &registry)
registerSteps(in: &registry)
registerSignatures(in: &registry)
registerTraces(in: &registry)
registerOrders(in: &registry)
registry.registerGraphKernels()
registerPythonCallers(in: &registry)
await runOwnClusterIfAsked(registry)
if CommandLine.arguments.dropFirst().first == "record-metrics" {
    try await recordMetrics(at: CommandLine.arguments[2])
} else {
    await registry.main()
}
