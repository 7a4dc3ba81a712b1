// The receiver's side of a transfer. It requests chunks within a window, so no queue on the way grows. If the
// direct connection stays silent, it requests the rest through the scheduler. That way cannot lose anything:
// if the holder fails, the scheduler has another one make an offer, or frees the object.

import ObjectCore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

final class Download {
    enum Way: Equatable {
        /// Through the scheduler.
        case relayed
        /// From the holder's port with CURVE.
        case direct(StoreEndpoint)
        /// See `SealedChunks.swift`.
        case sealed
    }

    let offer: TransferOffer
    let holder: SessionID
    let builder: ValueBuilder
    /// To a holder on this machine; see `Sharing.swift`. No chunks are requested while it exists.
    var line: NeighbourLine?
    /// The next chunk to request, and those that are on their way.
    var requested: ChunkCursor
    var window = ChunkWindow()
    private(set) var way = Way.relayed
    /// Nil if sealed chunks cannot be had.
    var sealed: SealedSource?
    var silenceEnd = Instant.distantFuture

    init(_ offer: TransferOffer, from holder: SessionID, chunkBytes: Int) {
        self.offer = offer
        self.holder = holder
        builder = ValueBuilder(offer.layout, chunkBytes: chunkBytes)
        requested = builder.next
    }

    /// The holder's port with CURVE, while the chunks come from there.
    var endpoint: StoreEndpoint? { if case .direct(let endpoint) = way { endpoint } else { nil } }

    /// Goes on behind the chunks that have arrived.
    func route(_ way: Way) {
        let direct = Limits.directWindowChunks...Limits.windowChunksMax
        let relayed = Limits.relayWindowChunks...Limits.relayWindowChunks
        self.way = way
        line = nil
        requested = builder.next
        window = ChunkWindow(sizes: way == .relayed ? relayed : direct, queueDelay: Limits.chunkQueueDelay)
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
        download.sealed = sealedSource(of: download.offer, from: download.holder)
        download.route(
            download.offer.endpoint.flatMap { unreachable[$0] == nil ? .direct($0) : nil } ?? .relayed)
        proceed(download)
    }

    func receive(_ attachments: [MessagePart], at address: ChunkAddress, isRelayed: Bool) {
        guard let download = downloads.first(where: { $0.offer.permit == address.permit }),
            download.line == nil, isRelayed ? download.way == .relayed : download.endpoint != nil
        else { return }
        let next = download.builder.next
        guard address.part == next.part, address.offset == next.offset else { return }
        guard let chunk = attachments.first else { return absorb(.receiveFailed(download.offer.object), now) }
        chunk.message.withBytes { append($0, to: download) }
    }

    /// Takes the chunk that the download has waited for. A wrong size or a lack of memory fails the download.
    func append(_ chunk: RawSpan, to download: Download) {
        guard chunk.byteCount == download.builder.next.range.count,
            (try? download.builder.append(chunk)) != nil
        else { return absorb(.receiveFailed(download.offer.object), now) }
        totals.receivedBytes += chunk.byteCount
        // What the scheduler itself sends or receives takes no detour.
        if download.way == .relayed, download.holder != .scheduler, !isOfScheduler {
            totals.relayedBytes += chunk.byteCount
        }
        download.window.answerOldest(now: now)
        proceed(download)
    }

    func rerouteSilentDownloads() {
        for download in downloads where now >= download.silenceEnd {
            if download.line != nil {
                requestChunks(download)
            } else if download.way == .sealed {
                giveUpSealed(download, because: "the next chunk does not come")
            } else {
                relay(download, because: "it does not answer")
            }
        }
    }

    /// Fills the window, or ends the download.
    private func proceed(_ download: Download) {
        if download.builder.next.isAtEnd { return finish(download.offer.object, download.builder.finish()) }
        // The chunks that are on the slower way arrive first, so that none is sent twice.
        let isChanging = download.way != .sealed && download.sealed.map(isConnected) == true
        if isChanging, download.requested == download.builder.next { download.route(.sealed) }
        download.silenceEnd = download.way == .relayed ? .distantFuture : now + Limits.directSilenceMax
        if isChanging, download.way != .sealed { return }
        while download.window.hasRoom, !download.requested.isAtEnd {
            let address = ChunkAddress(
                permit: download.offer.permit, part: download.requested.part,
                offset: download.requested.offset)
            download.requested.advance()
            _ = download.window.add(now: now)
            switch download.way {
            case .relayed: send(.relayed(download.holder, .read(address)))
            case .sealed: requestSealed(address, of: download)
            case .direct(let endpoint):
                do {
                    try openPort().send(.read(address), to: endpoint) { downloads.compactMap(\.endpoint) }
                } catch {
                    return relay(download, because: "\(error)")
                }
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
        download.route(.relayed)
        proceed(download)
    }

    private func finish(_ id: ObjectID, _ value: StoredValue) {
        downloads.removeAll { $0.offer.object == id }
        values[id] = value
        absorb(.received(id), now)
    }
}
