import Foundation
import Isthmus

/// `make(0)`, `make(1)`, ... as they are asked for, until one is nil.
struct Generated<Element>: AsyncSequence, AsyncIteratorProtocol, Sendable {
    let make: @Sendable (Int) async throws -> Element?
    var index = 0

    mutating func next() async throws -> Element? {
        defer { index += 1 }
        return try await make(index)
    }

    func makeAsyncIterator() -> Self { self }
}

actor Dispenser {
    private var last = 0

    func next() -> Int {
        last += 1
        return last
    }
}

/// Functions that yield items, and that read those of others.
func registerStreams(_ registry: inout TaskRegistry) {
    registry.registerStream("numbers") { (count: Int) in Generated { $0 < count ? $0 : nil } }
    registry.registerStream("numbersThenError") { (count: Int) in
        Generated { index -> Int? in
            guard index < count else { throw Oops(description: "no more") }
            return index
        }
    }
    // The first attempt yields `first` and fails. The second one yields `second`.
    registry.registerStream("twice") { (first: [[String: String]], second: [[String: String]]) in
        let isFirst = TaskContext.current?.attempt == 1
        return Generated { index -> [String: String]? in
            guard isFirst else { return index < second.count ? second[index] : nil }
            guard index < first.count else { throw Oops(description: "once") }
            return first[index]
        }
    }
    // The file says that it was stopped.
    registry.registerStream("numbersThenSleep") { (count: Int, marker: String) in
        Generated { index -> Int? in
            if index < count { return index }
            defer { _ = FileManager.default.createFile(atPath: marker, contents: nil) }
            try await Task.sleep(for: .seconds(600))
            return nil
        }
    }
    registry.registerStream("blocks") { (sizes: [Int]) in
        Generated { $0 < sizes.count ? Data(repeating: UInt8($0), count: sizes[$0]) : nil }
    }
    registry.registerActor("Dispenser") {
        Dispenser()
    } methods: { actor in
        actor.stream("take") { (dispenser: isolated Dispenser, count: Int) in
            Generated { $0 < count ? await dispenser.next() : nil }
        }
    }
    registry.register("takeFrom") { (actor: RemoteActor, count: Int) async throws -> [Int] in
        try await actor.stream("take", count, as: Int.self).reduce(into: []) { $0.append($1) }
    }
    // Leaves the loop after `most` items. The result has the items, and the error if there was one.
    registry.register("readStream") {
        (name: String, source: String?, arguments: [DynamicValue], most: Int) async throws -> [DynamicValue]
        in
        guard let client = try await TaskContext.current?.client else { return [] }
        let function: TaskFunction = source.map { .python(source: $0, name: name) } ?? .swift(name)
        let stream: RemoteStream<DynamicValue> =
            arguments.count == 1
            ? try await client.stream(function, arguments[0])
            : try await client.stream(function, arguments[0], arguments[1])
        var items: [DynamicValue] = []
        do {
            for try await item in stream {
                items.append(item)
                if items.count == most { break }
            }
        } catch {
            items.append(.string("\(error)"))
        }
        return items
    }
}
