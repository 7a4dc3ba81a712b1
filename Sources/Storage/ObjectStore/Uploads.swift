// The holder's side of a transfer. It offers the object through the scheduler, and then answers every request
// that has the permit.

import Posix
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

final class Upload {
    let transfer: UInt64
    let permit = Permit(high: randomUInt64(), low: randomUInt64())
    let parts: [MessagePart]
    /// For a receiver on this machine; see `Sharing.swift`.
    var listener: NeighbourListener?
    var line: NeighbourLine?
    var isLinePermitted = false
    /// Nil unless sealed chunks were offered.
    var cipher: (any TransferCipher)?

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
        if !isShared { listenForNeighbour(upload) }
        // The scheduler is at the other end of this worker's session anyway.
        let isDirect = !transfer.isShared && transfer.receiver != .scheduler
        let offer = TransferOffer(
            transfer: transfer.number, object: transfer.object, permit: upload.permit, layout: value.layout,
            endpoint: isDirect ? port?.endpoint : nil, sealed: isDirect ? offerSealed(upload) : nil)
        send(.relayed(transfer.receiver, .offer(offer)), isShared ? upload.parts : [])
        if isShared { totals.sentBytes += value.byteCount }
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
