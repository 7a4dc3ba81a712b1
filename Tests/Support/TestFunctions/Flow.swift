import Foundation
import Isthmus

/// A client for `test_flow.py`. It sends a large argument, puts a large value and fetches it.
/// During each of these, it waits for a line of input and then runs small tasks. It prints what ends.
func runFlowClient(address: String, keys: String, bytes: Int) async throws {
    let client = try await Client(connecting: address, keys: keys)
    @Sendable func say(_ line: String) { FileHandle.standardOutput.write(Data("\(line)\n".utf8)) }
    func overtake(_ name: String, _ large: @escaping @Sendable () async throws -> Bool) async throws {
        let slow = Task.detached { say(try await large() ? name : "wrong \(name)") }
        _ = readLine()
        for number in 0..<8 {
            _ = try await client.submit(.python("builtins:abs"), number, as: Int.self).value
        }
        say("small")
        try await slow.value
        _ = readLine()
    }
    // The period is a prime, so a misplaced chunk would show.
    let period = Data(0..<251)
    let data = (0..<bytes / period.count).reduce(into: Data()) { data, _ in data.append(period) }
    try await overtake("argument") {
        try await client.submit(.python("builtins:len"), data, as: Int.self).value == data.count
    }
    let put = try await client.put(data)
    try await overtake("put") {
        try await client.submit(.python("builtins:len"), put, as: Int.self).value == data.count
    }
    let copy = try await client.submit(.python("builtins:bytes"), put, as: Data.self)
    try await overtake("value") { try await copy.value == data }
    await client.shutdown()
}
