// The holder's side of a transfer. It offers the object through the scheduler, and then answers every request
// that has the permit, or at the chunk port the key.

import ChunkTransport
import Posix
import SessionTransport
import TaskModel
import Wire
package import ZeroMQ

final class Upload {
    let transfer: UInt64
    let permit = Permit(high: randomUInt64(), low: randomUInt64())
    let parts: [MessagePart]
    /// For a receiver on this machine; see `Sharing.swift`.
    var listener: NeighbourListener?
    var line: NeighbourLine?
    var isLinePermitted = false
    /// Nil unless the chunk port was offered.
    var direct: OutgoingChunks?

    init(transfer: UInt64, parts: [MessagePart]) {
        self.transfer = transfer
        self.parts = parts
    }
}

extension LocalStore {
    func offer(_ transfer: Transfer) {
        guard let value = values[transfer.object] else {
            preconditionFailure("an offered object is in memory")
        }
        let upload = Upload(transfer: transfer.number, parts: value.parts)
        uploads.append(upload)
        let isShared = transfer.isShared && upload.parts.count <= Limits.attachmentsPerRecordMax
        if !isShared, !Transfer.isOfClient(transfer.number) { listenForNeighbour(upload) }
        var address: String?
        var sealed: SealedOffer?
        if !transfer.isShared, let chunkAddress, case .tcp(_, let number) = chunkAddress {
            let key = ChunkPort.newKey()
            sealed = SealedOffer(port: number, key: key)
            if !isOfScheduler { address = "\(chunkAddress)" }
            upload.direct = port.map {
                OutgoingChunks(
                    upload.parts, number: transfer.number, key: key, at: $0, connectingTo: nil, now: now)
            }
        }
        let offer = TransferOffer(
            transfer: transfer.number, object: transfer.object, permit: upload.permit, layout: value.layout,
            address: address, sealed: sealed)
        send(.relayed(transfer.receiver, .offer(offer)), isShared ? upload.parts : [])
        if isShared { totals.sentBytes += value.byteCount }
    }

    func withdraw(_ transfer: UInt64) {
        guard let place = uploads.firstIndex(where: { $0.transfer == transfer }) else { return }
        totals.sentBytes += uploads.remove(at: place).direct?.sentBytes ?? 0
    }

    /// What the chunk port would serve for a transfer now. The simulator reads it in place of a connection.
    package func offeredParts(of transfer: UInt64) -> [MessagePart]? {
        uploads.first { $0.transfer == transfer }?.parts
    }

    /// Nil unless the address has the permit of a transfer, and is inside its object.
    func chunk(at address: ChunkAddress) -> MessagePart? {
        guard let upload = uploads.first(where: { $0.permit == address.permit }),
            address.part < upload.parts.count, address.offset < upload.parts[address.part].message.count
        else { return nil }
        let part = upload.parts[address.part]
        let range = address.offset..<min(address.offset + settings.chunkBytes, part.message.count)
        totals.sentBytes += range.count
        return MessagePart(Message(sharing: range, of: part))
    }
}
