// Transfers between stores that are on one machine although the scheduler does not know it.
//
// While a transfer lasts, its holder listens at a Unix socket that is named after the first half of the
// permit. The receiver tries that name first, shows the whole permit, and gets the parts of the object: as
// descriptors where they are segments. On another machine nobody has the name, and nobody there can guess it.
// After any failure the transfer goes on in chunks.

import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension Permit {
    fileprivate var socketName: String { "isthmus-transfer-\(high)" }
    fileprivate var start: ChunkAddress { ChunkAddress(permit: self, part: 0, offset: 0) }
}

extension LocalStore {
    // MARK: The holder

    func listenForNeighbour(_ upload: Upload) {
        guard let neighbours else { return }
        // Without a listener, the receiver requests chunks.
        upload.listener = try? NeighbourListener(name: upload.permit.socketName, among: neighbours)
    }

    func serveNeighbour(_ upload: Upload) {
        do {
            // The newest connection replaces one that has not shown the permit.
            if let line = try upload.listener?.accept(messageBytesMax: Limits.storeRequestBytesMax),
                !upload.isLinePermitted
            {
                upload.line = line
            }
        } catch {
            upload.listener = nil
        }
        guard let line = upload.line else { return }
        switch line.proceed() {
        case .nothing, .partial: break
        case .message(let request, _)
        where !upload.isLinePermitted && request == TransferMessage.read(upload.permit.start).bytes:
            upload.isLinePermitted = true
            line.send(TransferMessage.chunk(upload.permit.start).bytes, upload.parts)
            totals.sentBytes += upload.parts.reduce(0) { $0 + $1.message.count }
            noteChange()
        case .message, .ended: upload.line = nil
        }
    }

    // MARK: The receiver

    /// Returns false if the holder is not on this machine.
    func askNeighbour(_ download: Download) -> Bool {
        let (permit, bytes) = (download.offer.permit, download.offer.layout.byteCount)
        // Connecting fails for every holder on another machine. The caller then requests chunks.
        guard let neighbours,
            let line = try? NeighbourLine.connected(
                to: permit.socketName, messageBytesMax: bytes + Limits.storeRequestBytesMax, among: neighbours
            )
        else { return false }
        line.send(TransferMessage.read(permit.start).bytes)
        download.line = line
        download.silenceEnd = now + Limits.directSilenceMax
        return true
    }

    func hearNeighbour(_ download: Download) {
        switch download.line?.proceed() {
        case nil, .nothing?: break
        case .partial?: download.silenceEnd = now + Limits.directSilenceMax
        case .message(_, let parts)?: if !finish(download.offer, sharing: parts) { requestChunks(download) }
        case .ended?: requestChunks(download)
        }
    }
}

extension TransferMessage {
    var bytes: [UInt8] {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.take()
    }
}
