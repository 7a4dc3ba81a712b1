// The receiver's side of a transfer. It shares the holder's memory if it can, and otherwise reads its chunk
// port. If that fails, it requests the rest through the scheduler. That route cannot lose anything:
// if the holder fails, the scheduler has another one make an offer, or frees the object.

import ChunkTransport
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
    /// When that holder has been silent for too long.
    var silenceEnd = Instant.distantFuture
    /// From the holder's chunk port; nil if that cannot be used.
    var direct: IncomingChunks?
    /// The next chunk to request through the scheduler, and how many are on their way there.
    var requested: ChunkCursor
    var relayedChunks = 0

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
        (download.line, download.silenceEnd) = (nil, .distantFuture)
        unreachable = unreachable.filter { $0.value > now }
        if settings.usesChunkPorts, unreachable[download.holder] == nil,
            let address = chunkAddress(for: download), let key = download.offer.sealed?.key
        {
            do {
                download.direct = IncomingChunks(
                    download.offer.transfer, key: key, at: try openPort(), connectingTo: address, now: now)
            } catch {
                giveUpPort(of: download, because: "\(error)")
            }
        }
        proceed(download)
    }

    private func chunkAddress(for download: Download) -> Address? {
        guard let port = download.offer.sealed?.port else { return nil }
        if download.holder == .scheduler { return schedulerHost.map { .tcp(host: $0, port: port) } }
        guard case .tcp(let host, _) = try? Address(download.offer.address ?? "") else {
            return nil
        }
        return .tcp(host: host, port: port)
    }

    /// What the scheduler itself sends or receives takes no detour in the session.
    private func isBetweenWorkers(_ download: Download) -> Bool {
        download.holder != .scheduler && !isOfScheduler
    }

    /// Takes a chunk that came through the scheduler. A wrong size or a lack of memory fails the download.
    func receive(_ attachments: [MessagePart], at address: ChunkAddress) {
        guard let download = downloads.first(where: { $0.offer.permit == address.permit }),
            download.relayedChunks > 0
        else { return }
        let next = download.builder.next
        guard address.part == next.part, address.offset == next.offset else { return }
        guard let chunk = attachments.first, chunk.message.count == next.range.count,
            chunk.message.withBytes({ (try? download.builder.append($0)) != nil })
        else { return absorb(.receiveFailed(download.offer.object), now) }
        totals.receivedBytes += next.range.count
        if isBetweenWorkers(download) { totals.relayedBytes += next.range.count }
        download.relayedChunks -= 1
        proceed(download)
    }

    /// Requests further chunks on the best route, or ends the download.
    func proceed(_ download: Download) {
        if download.builder.next.isAtEnd { return finish(download.offer.object, download.builder.finish()) }
        switch download.direct?.state {
        case nil: break
        // A firewall often blocks the ports between the scheduler and a worker, so these two do not wait.
        case .connecting: if isBetweenWorkers(download) { return }
        case .connected, .complete: return readPort(for: download)
        case .lacksMemory: return absorb(.receiveFailed(download.offer.object), now)
        case .failed(let why): giveUpPort(of: download, because: why)
        }
        if download.relayedChunks == 0 { download.requested = download.builder.next }
        while download.relayedChunks < Limits.relayWindowChunks, !download.requested.isAtEnd {
            let address = ChunkAddress(
                permit: download.offer.permit, part: download.requested.part,
                offset: download.requested.offset)
            download.requested.advance()
            download.relayedChunks += 1
            send(.relayed(download.holder, .read(address)))
        }
    }

    /// The chunks that were requested through the scheduler arrive first, so that none is sent twice.
    private func readPort(for download: Download) {
        guard let direct = download.direct, !direct.isStarted, download.relayedChunks == 0 else { return }
        let window = ChunkWindow(
            sizes: Limits.directWindowChunks...Limits.windowChunksMax, queueDelay: Limits.chunkQueueDelay)
        let builder = download.builder
        direct.start(at: builder.next, window: window, now: now) { [unowned self] chunk in
            let before = builder.next.passedBytes
            defer { totals.receivedBytes += builder.next.passedBytes - before }
            return try builder.open(chunk)
        }
    }

    private func giveUpPort(of download: Download, because why: String) {
        let wasStarted = download.direct.take()?.isStarted == true
        guard unreachable.updateValue(now + Limits.directRetryDelay, forKey: download.holder) == nil,
            let address = chunkAddress(for: download)
        else { return }
        let seconds = Limits.directRetryDelay.nanoseconds / 1_000_000_000
        let route = isBetweenWorkers(download) ? "are relayed by the scheduler" : "take a slower way"
        let text = "the chunk port \(address) cannot be used (\(why)); its objects \(route) for \(seconds) s"
        if wasStarted || isBetweenWorkers(download) { warn(text) } else { inform(text) }
    }

    private func finish(_ id: ObjectID, _ value: StoredValue) {
        downloads.removeAll { $0.offer.object == id }
        values[id] = value
        absorb(.received(id), now)
    }
}
