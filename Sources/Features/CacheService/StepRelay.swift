import CacheCore
import CacheWire
import Services
import TaskModel
import Wire

/// Passes the steps of clients to nodes, and their answers back; see `RelayStep`.
struct StepRelay {
    private var open: [UInt64: (call: Call, node: NodeID)] = [:]
    private var lastNumber: UInt64 = 0

    /// - Returns: what to send, and to whom.
    mutating func pass(
        _ call: Call, among nodes: [(node: Peer, isDraining: Bool)]
    ) throws(ServiceFailure) -> (ServiceNote, NodeID) {
        _ = try call.arguments()
        guard call.values.count == 1, let step = RelayStep(call.values[0].bytes) else {
            throw ServiceFailure(.invalid, "relay needs one step as its payload")
        }
        let staying = nodes.filter { !$0.isDraining }
        let choices = staying.isEmpty ? nodes : staying
        guard !choices.isEmpty else {
            throw ServiceFailure(.full, "the cluster has no worker to keep the entries")
        }
        let node = choices[Int(step.route % UInt64(choices.count))].node.id
        // Not from 1, because a node may still answer the calls of the last leader.
        lastNumber = lastNumber == 0 ? step.exchange : lastNumber &+ 1
        open[lastNumber] = (call, node)
        return (.step(call.values[0].bytes, call: lastNumber), node)
    }

    mutating func answer(_ number: UInt64, with bytes: [UInt8], _ host: ServiceHost) {
        guard let call = open.removeValue(forKey: number)?.call, call.isOpen else { return }
        host.answer(call, .null, values: [EncodedValue(.raw, bytes)])
    }

    mutating func lose(_ node: NodeID, _ host: ServiceHost) {
        for (number, passed) in open where passed.node == node {
            answer(number, with: [RelayStep.startOver], host)
        }
    }

    mutating func dropClosed() { open = open.filter { $0.value.call.isOpen } }
}
