// Workers that Ray or Dask hosts are the cluster's own, with a label. The options `backend` and `kind` lead
// to them by that label, unless the same engine is also a backend.

import TaskModel
import Wire

extension ExpectedOffer {
    package static func label(ofEngine name: String) -> String { "engine=\(name)" }

    fileprivate func fits(_ request: PlacementRequest) -> Bool {
        func has(_ label: String) -> Bool { labels.contains { $0.exact == label.exact } }
        return request.resources.allSatisfy { $1 <= resources[$0] ?? 0 }
            && request.affinity.allSatisfy(has)
            && !request.avoids.contains(where: has)
    }
}

extension SchedulerConfiguration {
    fileprivate static let hostingEngines = ["ray", "dask"]

    func pools(on engine: String) -> [ExpectedOffer] {
        expected.filter { $0.poolLabel != nil && $0.labels.contains(ExpectedOffer.label(ofEngine: engine)) }
    }

    /// For the welcome of a client, which would otherwise refuse these names as the backend of an actor.
    var hostFields: [Field] {
        let names = Self.hostingEngines.filter { !pools(on: $0).isEmpty }
        return names.isEmpty ? [] : [Field("hosts", .string(names.joined(separator: "\n")))]
    }
}

extension PlacementRequest {
    /// The request with the label of a hosting engine in place of its name, or of a kind that it suits.
    func hosted(_ base: Requirement, _ configuration: SchedulerConfiguration, _ backends: BackendTable)
        -> Self
    {
        // Only the engine itself could follow them.
        guard backendOptions.isEmpty else { return self }
        for engine in SchedulerConfiguration.hostingEngines
        where !configuration.expectedBackends.contains(engine) && !backends.names.contains(engine) {
            let label = ExpectedOffer.label(ofEngine: engine)
            let pools = configuration.pools(on: engine)
            // A kind is a hint, so it must not lead to workers that would refuse the task.
            let isSuited =
                (backend.isEmpty || backend == BackendTable.native)
                && BackendTable.kinds(suiting: engine).contains(kind)
                && base.on(engine) != nil && pools.contains { $0.fits(self) }
            guard isSuited || backend == engine && !pools.isEmpty else { continue }
            var request = self
            request.backend = BackendTable.native
            if !affinity.contains(label) { request.affinity.append(label) }
            return request
        }
        return self
    }
}
