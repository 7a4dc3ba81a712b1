// The Swift side of benchmarks/soak/orders.py, which describes the log.

import Foundation
import Isthmus

/// One write, so that a kill leaves a whole line or none.
private func note(_ line: String, in log: String) throws {
    let file = FileHandle(fileDescriptor: unsafe open(log, O_WRONLY | O_APPEND), closeOnDealloc: true)
    try file.write(contentsOf: Data("\(line)\n".utf8))
}

func registerOrders(in registry: inout TaskRegistry) {
    registry.register("workOnOrder") { (log: String, number: Int, name: String) async throws -> String in
        let value = "\(getpid())-\(UInt32.random(in: 0 ... .max))"
        try note("ran \(number) \(name) \(value)", in: log)
        try await Task.sleep(for: .milliseconds(40))
        return value
    }
}
