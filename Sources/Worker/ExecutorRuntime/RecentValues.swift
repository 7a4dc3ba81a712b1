internal import TaskModel
internal import Wire

/// The most recent small values that this executor made, for attempts that follow in a chain.
///
/// It is not known in advance which values will be needed. Therefore each one is copied into a ring buffer,
/// which is cheaper than an allocation. The oldest values are overwritten.
struct RecentValues: ~Copyable {
    private struct Entry {
        var attempt: AttemptID
        var codec: Codec
        /// The offset in the stream of all bytes ever written.
        var start: Int
        var count: Int
    }

    private var bytes = [UInt8](repeating: 0, count: Limits.handedOnBytesMax)
    private var entries: [Entry] = []
    /// The index of the oldest entry, once all entries are in use.
    private var oldest = 0
    private var end = 0

    mutating func keep(_ value: RawSpan, _ codec: Codec, of attempt: AttemptID) {
        let count = value.byteCount
        guard count < Limits.handedOnValueBytesMax else { return }
        var place = end % bytes.count
        if place + count > bytes.count {
            end += bytes.count - place
            place = 0
        }
        bytes.overwrite(at: place, with: value)
        let entry = Entry(attempt: attempt, codec: codec, start: end, count: count)
        end += count
        if entries.count < Limits.handedOnValuesMax {
            entries.append(entry)
        } else {
            entries[oldest] = entry
            oldest = (oldest + 1) % entries.count
        }
    }

    /// The value of an attempt; nil if the attempt made no small value here, or if it has been overwritten.
    func value(of attempt: AttemptID) -> (codec: Codec, bytes: ArraySlice<UInt8>)? {
        // Search from the newest, which is usually the right one.
        for age in 1...max(entries.count, 1) where age <= entries.count {
            let entry = entries[(oldest + entries.count - age) % entries.count]
            guard entry.attempt == attempt else { continue }
            if entry.start < end - bytes.count { return nil }
            let place = entry.start % bytes.count
            return (entry.codec, bytes[place..<(place + entry.count)])
        }
        return nil
    }
}

extension ReceivedAttempt {
    /// Inserts the value of its predecessor into a follower; nil if that value is not available.
    func complete(with recent: borrowing RecentValues) -> ReceivedAttempt? {
        guard let predecessor = assignment.predecessor else { return self }
        guard let value = recent.value(of: predecessor.attempt) else { return nil }
        let view = PayloadView(
            codec: value.codec, form: .inline, buffers: 0, inlineStart: record.body.count,
            inlineCount: value.bytes.count)
        var dependencies = dependencies
        dependencies[predecessor.dependency] = ReceivedPayload(
            view: view, firstAttachment: dependencies[predecessor.dependency].firstAttachment)
        let whole = ReceivedRecord(
            type: record.type, flags: record.flags, body: record.body + value.bytes,
            attachments: record.attachments)
        return ReceivedAttempt(
            assignment: assignment, record: whole, arguments: arguments, dependencies: dependencies)
    }
}

extension [UInt8] {
    /// Overwrites bytes from offset `start` on. The array must be long enough.
    fileprivate mutating func overwrite(at start: Int, with source: RawSpan) {
        precondition(start + source.byteCount <= count, "the bytes lie inside")
        guard source.byteCount > 0 else { return }
        unsafe withUnsafeMutableBytes { bytes in
            unsafe source.withUnsafeBytes { source in
                unsafe UnsafeMutableRawBufferPointer(rebasing: bytes[start...]).copyMemory(from: source)
            }
        }
    }
}
