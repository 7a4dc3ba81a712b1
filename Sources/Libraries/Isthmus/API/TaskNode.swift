import Synchronization
import TaskModel
package import Wire

/// A node of a task graph: a call that is not submitted yet.
///
///     let text = try TaskNode(.python("inspect:getdoc"), "a string", as: String.self)
///     let words = try TaskNode(.swift("tokenize"), text, as: [String].self)
///     let count = try TaskNode(.python("builtins:len"), words, as: Int.self)
///     print(try await client.compute(count).value)
///
/// Nodes among the arguments, also inside arrays and dictionaries, are replaced by their values.
/// `Client.compute` submits a node with all nodes that it depends on. A node that is used twice runs once.
/// The values of inner nodes stay in the cluster.
public struct TaskNode<Value: Decodable & Sendable>: Sendable {
    let node: GraphNode

    /// Makes a node. Nothing is sent to the cluster.
    ///
    /// - Parameter options: how to run the task; nil: the options of the `TaskView` that computes the
    ///   graph.
    /// - Throws: `IsthmusError.argumentNotEncodable` or `limit`.
    public init<each Argument: Encodable>(
        _ function: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Value.Type = Value.self,
        options: TaskOptions? = nil
    ) throws {
        var call = CallEncoder(function)
        for argument in repeat each arguments { try call.append(argument) }
        node = GraphNode(function, try call.finish(keywords: keywords), options)
    }

    /// This node as an element of an array or dictionary that is an argument.
    public var argument: TaskArgument { TaskArgument(self) }
}

extension TaskNode: Encodable {
    /// Always throws: a node can only be encoded as an argument of another node.
    public func encode(to encoder: any Encoder) throws {
        let context = EncodingError.Context(
            codingPath: encoder.codingPath,
            debugDescription: "a TaskNode can be an argument of other nodes, not part of other encoded data")
        throw EncodingError.invalidValue(self, context)
    }
}

extension TaskNode: NeutralRepresentable {
    package func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue {
        .dependency(dependencies.index(of: node.place, owner: node))
    }
}

/// The state that all copies of a `TaskNode` share.
final class GraphNode: Sendable {
    /// A placeholder for the id of the future task. Session 0 has no tasks, so it cannot clash with a real
    /// id.
    let place: TaskID
    let function: TaskFunction
    let call: EncodedCall
    let options: TaskOptions?

    private static let made = Atomic<UInt64>(0)

    init(_ function: TaskFunction, _ call: EncodedCall, _ options: TaskOptions?) {
        let number = Self.made.wrappingAdd(1, ordering: .relaxed).newValue
        place = TaskID(session: SessionID(0), sequence: number)
        self.function = function
        self.call = call
        self.options = options
    }
}

/// Submits each node once, after the nodes that it depends on.
struct GraphSubmission: ~Copyable {
    private let lease: SessionLease
    private let options: TaskOptions
    /// Keyed by the `place` of the node.
    private var submitted: [TaskID: TaskHandle] = [:]

    init(_ lease: SessionLease, _ options: TaskOptions) {
        self.lease = lease
        self.options = options
    }

    /// - Parameter wanted: the nodes whose values are sent to this client. Other values stay in the
    ///   cluster.
    nonisolated(nonsending) mutating func submit(_ wanted: [GraphNode]) async throws -> [TaskHandle] {
        let last = Set(wanted.map(\.place))
        var isWhole = false
        defer { if !isWhole, Task.isCancelled { lease.session.giveUp(dependencies: submitted.values) } }
        for node in wanted {
            // Depth first without recursion: a chain may be longer than a stack.
            var path = [node]
            while let node = path.last {
                if submitted[node.place] != nil {
                    path.removeLast()
                    continue
                }
                let missing = missing(for: node)
                if missing.isEmpty {
                    submitted[node.place] = try await send(node, isWanted: last.contains(node.place))
                    path.removeLast()
                } else {
                    path.append(contentsOf: missing.reversed())
                }
            }
        }
        isWhole = true
        return wanted.map { submitted[$0.place]! }
    }

    private func missing(for node: GraphNode) -> [GraphNode] {
        node.call.dependencies.compactMap { dependency in
            guard case .node(let needed) = dependency, submitted[needed.place] == nil else { return nil }
            return needed
        }
    }

    nonisolated(nonsending) private func send(_ node: GraphNode, isWanted: Bool) async throws -> TaskHandle {
        var tasks: [TaskHandle] = []
        for dependency in node.call.dependencies {
            switch dependency {
            case .task(let handle): tasks.append(try await handle.dependency())
            case .node(let needed): tasks.append(submitted[needed.place]!)
            case .awaited(let value, let reader): tasks.append(try await value.put(for: reader))
            case .object(let object, let reader): tasks.append(try await object.submitCopy(for: reader))
            }
        }
        var options = node.options ?? options
        options.isQuiet = !isWanted
        return try await lease.session.submit(
            node.function, options, node.call.encoding, dependencies: tasks, lease: lease)
    }
}
