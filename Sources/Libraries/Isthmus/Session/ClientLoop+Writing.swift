import SessionTransport
import TaskModel
import Wire

extension ClientLoop {
    func writeRequests() {
        defer {
            if let lastWritten { session.wrote(lastWritten) }
            lastWritten = nil
        }
        while !connector.link.isBlocked, let request = repeated.popFirst() {
            request.write(to: connector.link, &transfers)
            // A slice keeps its whole array, with the payloads.
            if repeated.isEmpty { repeated = [] }
        }
        while nextRequest < requests.count, !connector.link.isBlocked {
            let request = requests[nextRequest]
            if case .release(let first) = request {
                writeReleases(from: first)
                continue
            }
            if case .submit(let task) = request { lastWritten = task.sequence }
            request.write(to: connector.link, &transfers)
            log?.wrote(request)
            nextRequest += 1
        }
        if nextRequest == requests.count {
            requests.removeAll(keepingCapacity: true)
            nextRequest = 0
        }
    }

    /// Writes consecutive releases as one record of ranges: a loop over results releases them in order.
    private func writeReleases(from first: UInt64) {
        var ranges: [(first: UInt64, count: UInt64)] = []
        while nextRequest < requests.count, case .release(let sequence) = requests[nextRequest] {
            if let last = ranges.last, last.first + last.count == sequence {
                ranges[ranges.count - 1].count += 1
            } else {
                guard ranges.count < Limits.recordsPerFrameMax else { break }
                ranges.append((sequence, 1))
            }
            log?.wrote(.release(sequence))
            nextRequest += 1
        }
        let link = connector.link
        link.beginRecord(.release)
        link.writer.uint32(UInt32(ranges.count))
        link.writer.uint32(0)
        for range in ranges {
            link.writer.uint64(range.first)
            link.writer.uint64(range.count)
        }
        link.endRecord()
    }
}
