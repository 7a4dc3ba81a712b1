import TaskModel
import Wire

/// The puts of one queue or topic that Redis has not stored yet. They are sent in order, many in one call.
final class StreamSender {
    private let caller: StreamCaller
    private(set) var puts: ArraySlice<StreamPut> = []
    /// When to ask again whether there is room; nil unless the first put waits for it.
    private(set) var retryAt: ContinuousClock.Instant?
    private var pause = Duration.zero

    init(_ caller: StreamCaller) { self.caller = caller }

    func add(_ put: StreamPut) {
        // There may be room by now, which the puts before this one must get first.
        if retryAt != nil, !put.waitsForRoom { retryAt = .now }
        puts.append(put)
    }

    /// Makes one call, if there is a reason. Returns whether there is more to send at once.
    func send() async -> Bool {
        let reply: [StreamValue]
        do {
            guard !puts.isEmpty, try await hasRoom() else { return false }
            reply = try await caller.call("put", batch())
        } catch {
            // Later puts must not overtake these.
            failAll(error)
            return false
        }
        for result in reply.dropFirst() { puts.popFirst()?.promise.resolve(.success(result)) }
        if reply[0].text == "large" {
            let error = ServiceError(.tooLarge, "the message is larger than maxBytes of \"\(caller.name)\"")
            puts.popFirst()?.promise.resolve(.failure(error))
        } else if reply[0].text == "full", puts.first?.waitsForRoom == false {
            puts.popFirst()?.promise.resolve(.failure(full))
        } else if reply[0].text == "full" {
            pause = Limits.streamRoomPauseMin
            wait()
            return false
        }
        // A slice keeps the elements that it has dropped.
        if puts.startIndex >= puts.count { puts = ArraySlice(Array(puts)) }
        return !puts.isEmpty
    }

    private var full: ServiceError { ServiceError(.full, "the queue \"\(caller.name)\" is at its bound") }

    private func batch() -> [[UInt8]] {
        var (words, count, bytes) = ([[UInt8]](), 0, 0)
        for put in puts {
            (count, bytes) = (count + put.values.count, bytes + put.bytes)
            if !words.isEmpty, count > Limits.streamCallMessages || bytes > Limits.streamCallBytes { break }
            words += [put.delay.streamMilliseconds, "\(put.values.count)"].words
            for value in put.values { words += [Array("msgpack".utf8), value.bytes] }
        }
        return words
    }

    private func hasRoom() async throws(ServiceError) -> Bool {
        guard let retryAt, let first = puts.first else { return true }
        guard retryAt <= .now else { return false }
        let sizes = ["\(first.values.count)", "\(first.bytes)"].words
        guard try await caller.call("room", sizes, hasEffect: false)[0].text != "full" else {
            wait()
            return false
        }
        self.retryAt = nil
        return true
    }

    private func wait() {
        retryAt = .now + pause
        pause = min(pause * 2, Limits.streamRoomPauseMax)
        for put in puts where !put.waitsForRoom { put.promise.resolve(.failure(full)) }
        puts = ArraySlice(puts.filter(\.waitsForRoom))
    }

    func failAll(_ error: any Error) {
        for put in puts { put.promise.resolve(.failure(error)) }
        (puts, retryAt) = ([], nil)
    }
}
