// The fast way between machines. CURVE's cipher costs more than the rest of a transfer together, so chunks
// travel over a second port without it, sealed with AES-GCM. The key is in the offer, which only the
// encrypted sessions with the scheduler carry.
//
// A firewall may block that port. So a transfer begins on another way, changes to this one once the
// connection stands, and returns after any failure.

package import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// What a receiver needs to read sealed chunks.
struct SealedSource {
    let endpoint: StoreEndpoint
    let cipher: any TransferCipher
}

extension LocalStore {
    // MARK: The holder

    /// Opens the port of the settings, unless they have none.
    package func listenForSealedReads(host: String) throws(TransportError) {
        guard let number = settings.sealing?.port else { return }
        do {
            // Anybody can connect, and the messages to a scheduler are large.
            let queuedMax: Int? = isOfScheduler ? Limits.directWindowChunks : nil
            try openSealedPort().listen(host: host, port: number, queuedMax: queuedMax)
        } catch {
            throw TransportError("cannot serve chunks on port \(number) (--chunk-port): \(error)")
        }
    }

    /// Nil unless that port is open.
    package var sealedAddress: String? { sealedPort?.endpoint?.address }

    /// Whether the user has named a port that is not open.
    package var lacksNamedSealedPort: Bool { sealedAddress == nil && (settings.sealing?.port ?? 0) != 0 }

    /// For an owner that calls no `turn` at present. A stranger's connection keeps `pollDescriptor` readable.
    package func dropSealedRequests() { _ = sealedPort?.receiveParts() }

    /// What has arrived for a `SealedLink`. The scheduler calls it after each `turn`.
    package func takeClientBoxes() -> [ClientBox] {
        defer { clientBoxes = [] }
        return clientBoxes
    }

    /// Gives the upload a key. Nil if this store has no port for sealed chunks.
    func offerSealed(_ upload: Upload) -> SealedOffer? {
        guard let (offer, cipher) = newSealedOffer() else { return nil }
        upload.cipher = cipher
        return offer
    }

    func newSealedOffer() -> (SealedOffer, any TransferCipher)? {
        guard let cipher = settings.sealing?.cipher, let address = sealedAddress,
            case .tcp(_, let number) = try? Address(address)
        else { return nil }
        let key = cipher.newKey()
        let made: any TransferCipher = cipher.init(key: key)
        return (SealedOffer(port: number, key: key), made)
    }

    private func serveSealed(_ request: MessagePart, of transfer: UInt64, to receiver: [UInt8]) {
        guard let upload = uploads.first(where: { $0.transfer == transfer }), let cipher = upload.cipher,
            let position = cipher.position(requestedIn: request),
            let chunk = chunk(
                at: ChunkAddress(permit: upload.permit, part: position.part, offset: position.offset)),
            let box = cipher.seal(chunk, at: position)
        else { return }
        sealedPort?.reply(Self.head(transfer), box, to: receiver)
    }

    // MARK: The receiver

    /// Nil if the holder offers no sealed chunks, or they have failed lately.
    func sealedSource(of offer: TransferOffer, from holder: SessionID) -> SealedSource? {
        let address =
            holder == .scheduler ? schedulerAddress : offer.endpoint.flatMap { try? Address($0.address) }
        guard let cipher = settings.sealing?.cipher, let sealed = offer.sealed,
            case .tcp(let host, _) = address
        else { return nil }
        let endpoint = StoreEndpoint(address: Address.tcp(host: host, port: sealed.port).description, key: "")
        guard unreachable[endpoint] == nil else { return nil }
        return SealedSource(endpoint: endpoint, cipher: cipher.init(key: sealed.key))
    }

    /// Begins to connect if it has to.
    func isConnected(to source: SealedSource) -> Bool {
        let busy = { self.downloads.compactMap(\.sealed?.endpoint) }
        return (try? openSealedPort().isConnected(to: source.endpoint, busy: busy)) == true
    }

    /// A request that cannot be sent ends in silence, like one that is lost on the way.
    func requestSealed(_ address: ChunkAddress, of download: Download) {
        guard let source = download.sealed,
            let request = source.cipher.request(.init(part: address.part, offset: address.offset))
        else { return }
        try? sealedPort?.send(Self.head(download.offer.transfer), request, to: source.endpoint)
    }

    private func receiveSealed(_ box: MessagePart, of transfer: UInt64) {
        guard let download = downloads.first(where: { $0.offer.transfer == transfer && $0.way == .sealed }),
            let cipher = download.sealed?.cipher
        else { return }
        let next = download.builder.next
        do throws(ChunkRefusal) {
            try cipher.open(box, at: .init(part: next.part, offset: next.range.lowerBound)) {
                append($0, to: download)
            }
        } catch {
            if error == .forged { giveUpSealed(download, because: "a chunk was changed on the way") }
        }
    }

    /// Sends all transfers from the same holder another way.
    func giveUpSealed(_ download: Download, because why: String) {
        guard let endpoint = download.sealed?.endpoint else { return }
        unreachable[endpoint] = now + Limits.directRetryDelay
        warn(
            "the chunk port \(endpoint.address) cannot be used (\(why)); its objects take a slower way "
                + "for \(Limits.directRetryDelay.nanoseconds / 1_000_000_000) s")
        sealedPort?.disconnect(endpoint)
        for other in downloads where other.sealed?.endpoint == endpoint {
            other.sealed = nil
            if other.way == .sealed { requestChunks(other) }
        }
    }

    // MARK: Both

    func receiveSealed(from port: TransferPort) {
        for (parts, sender) in port.receiveParts() {
            guard parts.count == 2, let transfer = Self.transfer(parts[0]) else { continue }
            switch sender {
            case .receiver(let route) where isOfScheduler && transfer & SealedLink.numberBit != 0:
                clientBoxes.append(ClientBox(link: transfer, box: parts[1], route: route))
            case .receiver(let receiver): serveSealed(parts[1], of: transfer, to: receiver)
            case .holder: receiveSealed(parts[1], of: transfer)
            }
            noteChange()
        }
    }

    static func head(_ transfer: UInt64) -> [UInt8] {
        var writer = ByteWriter()
        writer.uint64(transfer)
        return writer.take()
    }

    private static func transfer(_ head: MessagePart) -> UInt64? {
        head.message.withBytes { bytes in
            var reader = ByteReader(bytes)
            return try? reader.uint64("transfer")
        }
    }
}
