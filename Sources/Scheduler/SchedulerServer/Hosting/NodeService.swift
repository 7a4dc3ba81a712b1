// Tells clients which workers there are. It stores nothing.

import SchedulerCore
import Services
import TaskModel
import Wire

final class NodeService: UnstoredService {
    let name = "nodes"
    private let inspector: Inspector

    init(inspector: Inspector) { self.inspector = inspector }

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        guard call.verb == "list" else { throw call.unknownVerb }
        _ = try call.arguments()
        let answer = NeutralValue(pairs: [
            "nodes": .array(inspector.workerNodes().map(Self.row)),
            "expects_more": .bool(!inspector.configuration.expected.isEmpty),
        ])
        host.answer(call, answer)
    }

    private static func row(_ node: NodeStatus) -> NeutralValue {
        // Clients count the slots of a backend, and those of a driver worker belong to none.
        let backend = node.drives.isEmpty ? node.backend : "\(node.drives)-drivers"
        let labels = node.labels.split(separator: "\n").map { line in
            let key = line.prefix { $0 != "=" }
            return NeutralPair(.string(String(key)), .string(String(line.dropFirst(key.count + 1))))
        }
        return NeutralValue(pairs: [
            "name": .string(node.name), "session": .string("\(node.session)"), "host": .string(node.host),
            "state": .string(node.state.rawValue),
            "backend": .string(backend.isEmpty ? BackendTable.native : backend),
            "slots": NeutralValue(node.slots), "running": NeutralValue(node.running),
            "resources": amounts(node.resources), "labels": .map(labels),
            "python": node.python.map { .string($0) } ?? .null,
            "swift_functions": .array(node.swiftFunctions.map { .string($0) }),
        ])
    }

    /// In the units of the option `resources`.
    private static func amounts(_ uses: [ResourceUse]) -> NeutralValue {
        .map(
            uses.map {
                let unit = $0.name == "memory" ? 1 : Double(Resources.wholeDevice)
                return NeutralPair(.string($0.name), .float(Double($0.offered) / unit))
            })
    }
}
