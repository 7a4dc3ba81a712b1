internal import Posix
internal import TaskModel

/// Where the nodes of a pool come from. A provider needs no memory and no retries: the autoscaler compares
/// `list` with the connected workers, and repeats what has failed.
/// `Tests/Cluster/support/provider_suite.py` is the suite for all providers.
package protocol NodeProvider: Sendable {
    /// Asks for a node that runs the worker. It need not wait for it.
    func start(_ node: NodeOrder) async throws
    /// Ends everything with the node's name. It may be repeated, and the node may not exist.
    func stop(_ node: NodeOrder) async throws
    /// The names of all nodes that are asked for or paid for, also those of earlier schedulers. Other names
    /// are ignored. It must throw rather than leave a node out.
    func list() async throws -> [String]
    /// This scheduler has begun to lead: ends the nodes that cannot reach it.
    func takeOver(isOurs: @Sendable (String) -> Bool) async throws
    /// Another scheduler leads now: ends the nodes that cannot reach that one.
    func giveWay() async
}

extension NodeProvider {
    package func takeOver(isOurs: @Sendable (String) -> Bool) async throws {}
    package func giveWay() async {}
}

package struct NodeOrder: Sendable {
    let name: String
    /// From 0 to below the pool's maximum. No two nodes of a pool have the same.
    let place: Int
    /// What follows `isthmus` on the node.
    let arguments: [String]
}

struct ProviderFailure: Error, CustomStringConvertible {
    let description: String
}

extension Limits {
    /// Enough for a command that waits until a virtual machine has booted.
    static let providerCallSeconds: Int64 = 300
    /// Starts and stops of one pool that run at once.
    static let providerCallsMax = 16
}

/// Returns the words that the command has printed.
/// - Parameter hidden: variables of this process that the command does not get.
@discardableResult func runProviderCommand(
    _ arguments: [String], input: String = "", hiding hidden: [String] = []
) async throws -> [String] {
    let prefix = hidden.isEmpty ? [] : ["/usr/bin/env"] + hidden.flatMap { ["-u", $0] }
    let result = try await ExternalCommand(prefix + arguments, input: Array(input.utf8))
        .run(timeout: .seconds(Limits.providerCallSeconds))
    if result.status == .code(0) {
        return result.output.split(whereSeparator: \.isWhitespace).map(String.init)
    }
    let end =
        result.status?.description ?? "took more than \(Limits.providerCallSeconds) s or printed too much"
    let words = result.errors.suffix(300).split(whereSeparator: \.isWhitespace).joined(separator: " ")
    throw ProviderFailure(description: "\(arguments[0]) \(end)\(words.isEmpty ? "" : ": \(words)")")
}

/// Runs up to `Limits.providerCallsMax` calls at once.
func runProviderCalls<Call: Sendable>(
    _ calls: AsyncStream<Call>, _ run: @escaping @Sendable (Call) async -> Void
) async {
    await withTaskGroup(of: Void.self) { tasks in
        var started = 0
        for await call in calls {
            if started == Limits.providerCallsMax { await tasks.next() } else { started += 1 }
            tasks.addTask { await run(call) }
        }
    }
}

func runProviderCalls<Call: Sendable>(_ calls: [Call], _ run: @escaping @Sendable (Call) async -> Void) async
{
    let (stream, feed) = AsyncStream.makeStream(of: Call.self)
    for call in calls { feed.yield(call) }
    feed.finish()
    await runProviderCalls(stream, run)
}
