// The receiver's side of a transfer. It requests chunks within a window, so no queue on the way grows. If the
// direct connection stays silent, it requests the rest through the scheduler. That way cannot lose anything:
// if the holder fails, the scheduler has another one make an offer, or frees the object.

import ObjectCore
import TaskModel
import Wire
import ZeroMQ

final class Download {
    let offer: TransferOffer
    let holder: SessionID
    let builder: ValueBuilder
    /// The next chunk to request, and the number of those that are on their way.
    var requested: ChunkCursor
    var outstanding = 0
    /// Nil while the chunks come through the scheduler.
    var endpoint: StoreEndpoint?
    var silenceEnd = Instant.distantFuture

    init(_ offer: TransferOffer, from holder: SessionID, chunkBytes: Int) {
        self.offer = offer
        self.holder = holder
        builder = ValueBuilder(offer.layout, chunkBytes: chunkBytes)
        requested = builder.next
    }
}

extension LocalStore {
    /// - Parameter parts: the object itself, if its memory is shared.
    func accept(_ offer: TransferOffer, _ parts: [MessagePart], from holder: SessionID) {
        guard let bytes = requestedBytes(of: offer.object) else { return }
        downloads.removeAll { $0.offer.object == offer.object }
        guard bytes == offer.layout.byteCount else { return absorb(.receiveFailed(offer.object), now) }
        if parts.map({ $0.message.count }) == offer.layout.sizes {
            totals.receivedBytes += bytes
            return finish(offer.object, StoredValue(offer.layout, parts: parts))
        }
        let download = Download(offer, from: holder, chunkBytes: settings.chunkBytes)
        unreachable = unreachable.filter { $0.value > now }
        if let endpoint = offer.endpoint, unreachable[endpoint] == nil { download.endpoint = endpoint }
        downloads.append(download)
        proceed(download)
    }

    func receive(_ attachments: [MessagePart], at address: ChunkAddress, isRelayed: Bool) {
        guard let download = downloads.first(where: { $0.offer.permit == address.permit }),
            isRelayed == (download.endpoint == nil)
        else { return }
        let next = download.builder.next
        guard address.part == next.part, address.offset == next.offset else { return }
        guard let chunk = attachments.first, chunk.message.count == next.range.count,
            (try? chunk.message.withBytes(download.builder.append)) != nil
        else { return absorb(.receiveFailed(download.offer.object), now) }
        totals.receivedBytes += chunk.message.count
        if isRelayed, download.offer.endpoint != nil { totals.relayedBytes += chunk.message.count }
        download.outstanding -= 1
        proceed(download)
    }

    func relaySilentDownloads() {
        for download in downloads where now >= download.silenceEnd {
            relay(download, because: "it does not answer")
        }
    }

    /// Fills the window, or ends the download.
    private func proceed(_ download: Download) {
        if download.builder.next.isAtEnd { return finish(download.offer.object, download.builder.finish()) }
        let isDirect = download.endpoint != nil
        download.silenceEnd = isDirect ? now + Limits.directSilenceMax : .distantFuture
        let window = isDirect ? Limits.directWindowChunks : Limits.relayWindowChunks
        while download.outstanding < window, !download.requested.isAtEnd {
            let read = TransferMessage.read(
                ChunkAddress(
                    permit: download.offer.permit, part: download.requested.part,
                    offset: download.requested.offset))
            download.requested.advance()
            download.outstanding += 1
            guard let endpoint = download.endpoint else {
                send(.relayed(download.holder, read))
                continue
            }
            do {
                try openPort().send(read, to: endpoint) { downloads.compactMap(\.endpoint) }
            } catch {
                return relay(download, because: "\(error)")
            }
        }
    }

    private func relay(_ download: Download, because why: String) {
        guard let endpoint = download.endpoint.take() else { return }
        if unreachable.updateValue(now + Limits.directRetryDelay, forKey: endpoint) == nil {
            warn(
                "the store at \(endpoint.address) cannot be reached (\(why)); its objects are relayed "
                    + "by the scheduler"
            )
        }
        port?.disconnect(endpoint)
        (download.requested, download.outstanding) = (download.builder.next, 0)
        proceed(download)
    }

    private func finish(_ id: ObjectID, _ value: StoredValue) {
        downloads.removeAll { $0.offer.object == id }
        values[id] = value
        absorb(.received(id), now)
    }
}
