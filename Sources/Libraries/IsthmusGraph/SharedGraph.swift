import GraphKernels
public import Isthmus

/// The number changes with the arguments, so that an executable of another version is not misunderstood.
private let searchFunction = "isthmus.graph.search.1"
/// Results are taken in order. Those of the tasks that are submitted ahead may have this size together.
private let aheadBytes = 1 << 30
/// Even the largest results leave work for some slots, and no cluster is likely to have more.
private let aheadLimits = 8...2048

/// The arrays of a graph in the object store.
private struct StoredRows: Codable, Sendable {
    private struct Side: Codable {
        let offsets, targets, weights: NDArray

        init(_ rows: CsrArrays) throws {
            offsets = try NDArray(rows.offsets)
            targets = try NDArray(rows.targets)
            weights = try NDArray(rows.weights)
        }

        func arrays(weighted: Bool) throws -> CsrArrays {
            try CsrArrays(
                offsets: offsets.elements(), targets: targets.elements(),
                weights: weighted ? weights.elements() : [])
        }
    }

    /// The edges by source and, if they are directed, by target.
    private let sides: [Side]

    init(_ rows: Rows) throws {
        sides = try (rows.isDirected ? [rows.forward, rows.backward] : [rows.forward]).map(Side.init)
    }

    func rows(weighted: Bool) throws -> Rows {
        let arrays = try sides.map { try $0.arrays(weighted: weighted) }
        return Rows(arrays[0], backward: arrays.last, directed: arrays.count > 1)
    }
}

extension TaskRegistry {
    /// Adds what the tasks of a `SharedGraph` call. It can stand beside any other functions.
    public mutating func registerGraphKernels() {
        register(searchFunction) { (graph: StoredRows, search: Search) throws -> NDArray in
            try NDArray(search.run(on: graph.rows(weighted: search.isWeighted)))
        }
    }
}

extension Graph {
    /// Puts the edges into the object store of a cluster, whose Swift executable has called
    /// `registerGraphKernels`. They stay there as long as the result exists.
    public func shared(on client: Client, options: TaskOptions = TaskOptions()) async throws -> SharedGraph<
        ID
    > {
        SharedGraph(
            graph: self, tasks: client.options(options), stored: try await client.put(StoredRows(rows)))
    }
}

/// A graph whose searches are spread over a cluster. Results have the same bits as those of `Graph`.
///
/// `progress` is called with the number of finished sources, and of all. Cancelling the calling Swift task
/// stops the tasks.
public struct SharedGraph<ID: NodeID>: Sendable {
    /// The graph in this program.
    public let graph: Graph<ID>
    fileprivate let tasks: TaskView
    fileprivate let stored: RemoteTask<StoredRows>

    /// See `Graph.betweenness`.
    public func betweenness(
        samples: Int? = nil, seed: Int = 0, weighted: Bool = false, normalized: Bool = true,
        endpoints: Bool = false, progress: @Sendable (_ done: Int, _ total: Int) -> Void = { _, _ in }
    ) async throws -> NodeValues<ID, Double> {
        let search = try graph.betweennessSearch(
            samples: samples, seed: seed, weighted: weighted, endpoints: endpoints)
        return graph.scaled(try await spread(search, progress), of: search, normalized: normalized)
    }

    /// See `Graph.closeness`.
    public func closeness(
        of nodes: [ID]? = nil, weighted: Bool = false, harmonic: Bool = false, outgoing: Bool = false,
        progress: @Sendable (_ done: Int, _ total: Int) -> Void = { _, _ in }
    ) async throws -> NodeValues<ID, Double> {
        let search = try graph.closenessSearch(
            of: nodes, weighted: weighted, harmonic: harmonic, outgoing: outgoing)
        return NodeValues(graph.ids.keeping(search.sources), try await spread(search, progress))
    }

    private func spread(_ search: Search, _ progress: @Sendable (Int, Int) -> Void) async throws -> [Double] {
        let chunks = search.chunks(of: graph.rows)
        let fitting = aheadBytes / (MemoryLayout<Double>.size * max(graph.nodeCount, 1))
        let ahead = min(max(fitting, aheadLimits.lowerBound), aheadLimits.upperBound)
        var (running, whole, done): ([RemoteTask<NDArray>], [Double], Int) = ([], [], 0)
        defer { for task in running.reversed() { task.cancel() } }
        for (place, chunk) in chunks.enumerated() {
            try Task.checkCancellation()
            for later in chunks[(place + running.count)..<min(place + ahead, chunks.count)] {
                running.append(
                    try await tasks.submit(.swift(searchFunction), stored, later, as: NDArray.self))
            }
            search.add(try await running[0].value.elements(), to: &whole)
            running.removeFirst()
            done += chunk.sources.count
            progress(done, search.sources.count)
        }
        return whole
    }
}
