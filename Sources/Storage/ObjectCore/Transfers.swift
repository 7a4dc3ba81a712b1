// Pairs the stores that have requested an object with stores that hold it.
//
// A store serves only a few transfers at once, and every receiver becomes a holder. A broadcast to N stores
// therefore takes O(log N) rounds, as in Hoplite (Zhuang et al., SIGCOMM 2021).

package import TaskModel

extension Directory {
    /// Whether this store may still offer the object of the transfer to that one.
    package func allows(transfer number: UInt64, from source: SessionID, to receiver: SessionID) -> Bool {
        transfers.contains {
            $0.transfer.number == number && $0.source == source && $0.transfer.receiver == receiver
        }
    }

    mutating func startTransfers(into actions: inout [DirectoryAction]) {
        let waiting = requests
        requests = []
        for request in waiting {
            guard let receiver = stores[request.receiver], receiver.downloads < Limits.downloadsPerStoreMax,
                let source = source(of: request.object, for: receiver)
            else {
                requests.append(request)
                continue
            }
            lastTransfer += 1
            let transfer = Transfer(
                number: lastTransfer, object: request.object, receiver: receiver.id,
                isShared: source.site != .remote && receiver.site != .remote)
            transfers.append((transfer, source.id))
            stores[source.id]?.uploads += 1
            stores[receiver.id]?.downloads += 1
            actions.append(.command(.serve(transfer), to: source.id))
        }
    }

    /// A holder on the receiver's side of the network if there is one, and then the least busy. Between two
    /// remote stores, the bytes do not pass the scheduler.
    private func source(of id: ObjectID, for receiver: StoreRecord) -> StoreRecord? {
        func cost(_ store: StoreRecord) -> (Int, Int) {
            ((store.site == .remote) == (receiver.site == .remote) ? 0 : 1, store.uploads)
        }
        var best: StoreRecord?
        for copy in objects[id]?.copies ?? [] where copy.isComplete && copy.store != receiver.id {
            guard let store = stores[copy.store], store.uploads < Limits.uploadsPerStoreMax else { continue }
            if best.map({ cost(store) < cost($0) }) ?? true { best = store }
        }
        return best
    }

    /// The receiver has the object, or does not want it any more.
    mutating func endTransfers(of id: ObjectID, to receiver: SessionID, into actions: inout [DirectoryAction])
    {
        requests.removeAll { $0 == (id, receiver) }
        while let position = transfers.firstIndex(where: {
            $0.transfer.object == id && $0.transfer.receiver == receiver
        }) {
            endTransfer(at: position, into: &actions)
        }
    }

    /// The source has lost the object, so its receivers need another one.
    mutating func restartTransfers(
        of id: ObjectID, from source: SessionID, into actions: inout [DirectoryAction]
    ) {
        while let position = transfers.firstIndex(where: { $0.transfer.object == id && $0.source == source })
        {
            requests.insert((id, transfers[position].transfer.receiver), at: 0)
            endTransfer(at: position, into: &actions)
        }
    }

    private mutating func endTransfer(at position: Int, into actions: inout [DirectoryAction]) {
        let (transfer, source) = transfers.remove(at: position)
        stores[source]?.uploads -= 1
        stores[transfer.receiver]?.downloads -= 1
        if stores[source] != nil { actions.append(.command(.close(transfer: transfer.number), to: source)) }
    }
}
