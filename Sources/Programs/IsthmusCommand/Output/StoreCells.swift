internal import ControlAPI
internal import TaskModel

extension Pretty {
    /// The columns STORE, SPILLED and TRANSFERS of `isthmus nodes`; empty for a worker without a store.
    static func storeCells(_ node: Isthmus_Control_V1_Node) -> [String] {
        guard node.hasStore else { return ["", "", ""] }
        let store = node.store
        return [
            memory(of: store), bytes(store.spilledBytes),
            "\(store.transfers) now, \(bytes(store.receivedBytes)) in, \(bytes(store.sentBytes)) out",
        ]
    }

    /// The lines of `isthmus status` about large values, each with its title.
    static func storeLines(_ status: Isthmus_Control_V1_StatusResponse) -> [(String, String)] {
        let stores = status.stores
        if stores.isEmpty { return [] }
        func total(_ figure: (Isthmus_Control_V1_Store) -> UInt64) -> UInt64 {
            // Workers report these figures, so their sum must not trap.
            stores.reduce(0) { $0 + min(figure($1), .max - $0) }
        }
        var held = "\(bytes(total(\.memoryBytes))) in memory, \(bytes(total(\.spilledBytes))) spilled"
        if let own = stores.first(where: { $0.node == SessionID.scheduler.description }) {
            held += "; the scheduler's own \(memory(of: own)), \(bytes(own.spilledBytes)) spilled"
        }
        var lines = [
            ("stores", held),
            (
                "large values",
                "\(bytes(total(\.receivedBytes))) transferred, \(status.valuesLost) lost, "
                    + "\(status.valuesRecomputed) recomputed"
            ),
        ]
        let receivers = stores.filter { $0.relayedBytes > 0 }.map { harmless($0.name) }
        if !receivers.isEmpty {
            let text =
                "\(bytes(total(\.relayedBytes))) passed through the scheduler, because "
                + "\(receivers.joined(separator: ", ")) could not connect to other workers: "
                + "these have no port (--transfer-listen, also for `up`), or the logs name a closed one"
            lines.append(("relayed", text))
        }
        for store in stores where !store.trouble.isEmpty {
            lines.append(("trouble", harmless("the store of \(store.name): \(store.trouble)")))
        }
        return lines
    }

    private static func memory(of store: Isthmus_Control_V1_Store) -> String {
        "\(bytes(store.memoryBytes))/\(bytes(store.memoryMaxBytes))"
    }
}
