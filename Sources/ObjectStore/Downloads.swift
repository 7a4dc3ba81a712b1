// The receiver's side of a transfer. It requests chunks within a window, so no queue on the way grows. If the
// direct connection stays silent, it requests the rest through the scheduler. That way cannot lose anything:
// if the holder fails, the scheduler has another one make an offer, or frees the object.

import ObjectCore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

final class Download {
    let offer: TransferOffer
    let holder: SessionID
    let builder: ValueBuilder
    /// To a holder on this machine; see `Sharing.swift`. No chunks are requested while it exists.
    var line: NeighbourLine?
    /// The next chunk to request, and those that are on their way.
    var requested: ChunkCursor
    var window = ChunkWindow()
    /// Nil while the chunks come through the scheduler.
    var endpoint: StoreEndpoint?
    var silenceEnd = Instant.distantFuture

    init(_ offer: TransferOffer, from holder: SessionID, chunkBytes: Int) {
        self.offer = offer
        self.holder = holder
        builder = ValueBuilder(offer.layout, chunkBytes: chunkBytes)
        requested = builder.next
    }

    /// Goes on behind the chunks that have arrived: directly, or through the scheduler for nil.
    func route(to endpoint: StoreEndpoint?) {
        let direct = Limits.directWindowChunks...Limits.windowChunksMax
        let relayed = Limits.relayWindowChunks...Limits.relayWindowChunks
        self.endpoint = endpoint
        line = nil
        requested = builder.next
        window = ChunkWindow(sizes: endpoint == nil ? relayed : direct)
    }
}

extension LocalStore {
    /// - Parameter parts: the object itself, if its memory is shared.
    func accept(_ offer: TransferOffer, _ parts: [MessagePart], from holder: SessionID) {
        guard let bytes = requestedBytes(of: offer.object) else { return }
        downloads.removeAll { $0.offer.object == offer.object }
        guard bytes == offer.layout.byteCount else { return absorb(.receiveFailed(offer.object), now) }
        if finish(offer, sharing: parts) { return }
        let download = Download(offer, from: holder, chunkBytes: settings.chunkBytes)
        downloads.append(download)
        if !askNeighbour(download) { requestChunks(download) }
    }

    /// Returns false if these are not all parts of the object.
    func finish(_ offer: TransferOffer, sharing parts: [MessagePart]) -> Bool {
        guard parts.map({ $0.message.count }) == offer.layout.sizes else { return false }
        totals.receivedBytes += offer.layout.byteCount
        finish(offer.object, StoredValue(offer.layout, parts: parts))
        return true
    }

    func requestChunks(_ download: Download) {
        unreachable = unreachable.filter { $0.value > now }
        download.route(to: download.offer.endpoint.flatMap { unreachable[$0] == nil ? $0 : nil })
        proceed(download)
    }

    func receive(_ attachments: [MessagePart], at address: ChunkAddress, isRelayed: Bool) {
        guard let download = downloads.first(where: { $0.offer.permit == address.permit }),
            download.line == nil, isRelayed == (download.endpoint == nil)
        else { return }
        let next = download.builder.next
        guard address.part == next.part, address.offset == next.offset else { return }
        guard let chunk = attachments.first, chunk.message.count == next.range.count,
            (try? chunk.message.withBytes(download.builder.append)) != nil
        else { return absorb(.receiveFailed(download.offer.object), now) }
        totals.receivedBytes += chunk.message.count
        // What the scheduler itself sends or receives takes no detour.
        if isRelayed, download.holder != .scheduler, !isOfScheduler {
            totals.relayedBytes += chunk.message.count
        }
        download.window.answerOldest(now: now)
        proceed(download)
    }

    func rerouteSilentDownloads() {
        for download in downloads where now >= download.silenceEnd {
            if download.line != nil {
                requestChunks(download)
            } else {
                relay(download, because: "it does not answer")
            }
        }
    }

    /// Fills the window, or ends the download.
    private func proceed(_ download: Download) {
        if download.builder.next.isAtEnd { return finish(download.offer.object, download.builder.finish()) }
        let isDirect = download.endpoint != nil
        download.silenceEnd = isDirect ? now + Limits.directSilenceMax : .distantFuture
        while download.window.hasRoom, !download.requested.isAtEnd {
            let read = TransferMessage.read(
                ChunkAddress(
                    permit: download.offer.permit, part: download.requested.part,
                    offset: download.requested.offset))
            download.requested.advance()
            _ = download.window.add(now: now)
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
        guard let endpoint = download.endpoint else { return }
        if unreachable.updateValue(now + Limits.directRetryDelay, forKey: endpoint) == nil {
            warn(
                "the store at \(endpoint.address) cannot be reached (\(why)); its objects are relayed "
                    + "by the scheduler"
            )
        }
        port?.disconnect(endpoint)
        download.route(to: nil)
        proceed(download)
    }

    private func finish(_ id: ObjectID, _ value: StoredValue) {
        downloads.removeAll { $0.offer.object == id }
        values[id] = value
        absorb(.received(id), now)
    }
}
