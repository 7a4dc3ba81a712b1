// Large results stay in the worker's store, and the scheduler gets a reference. The size of a result is only
// known when it exists, so room is reserved for what the function has returned before.

import Logging
import ObjectStore
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// How large the next result of each function may be, by its row.
struct ResultSizes {
    private var sizes: [Int] = []

    /// 0 unless it is likely to be an object.
    func expected(of function: FunctionRow) -> Int { function < sizes.count ? sizes[Int(function)] : 0 }

    /// A larger result counts at once, and smaller ones slowly, since one function may return both.
    /// - Parameter bytes: 0 for a result that is no object.
    mutating func learn(_ bytes: Int, of function: FunctionRow, objectBytesMin: Int) {
        let size = max(bytes, expected(of: function) / 8 * 7)
        if size == 0, function >= sizes.count { return }
        while function >= sizes.count { sizes.append(0) }
        sizes[Int(function)] = size > objectBytesMin ? size : 0
    }

    mutating func forget(_ function: FunctionRow) {
        if function < sizes.count { sizes[Int(function)] = 0 }
    }
}

extension WorkerLoop {
    /// Stores the value of an outcome and reports it, if it is large. Returns false if it is not.
    func storeResult(
        _ place: ValuePlace, of record: ExecutorRecord, _ head: OutcomeHead, _ process: ExecutorProcess,
        function: FunctionRow
    ) -> Bool {
        let bytes = place.byteCount(in: record)
        let isObject = link.takesObjects && bytes > configuration.objects.objectBytesMin
        resultSizes.learn(
            isObject ? bytes : 0, of: function, objectBytesMin: configuration.objects.objectBytesMin)
        guard isObject else { return false }
        guard bytes <= configuration.objects.memoryMax else {
            let detail =
                "Its result has \(sizeText(bytes)), more than the object store of worker "
                + "\(configuration.name) (\(sizeText(configuration.objects.memoryMax))); raise "
                + "--object-memory, or return less."
            // With the size, the scheduler can find a worker that has room for it.
            let summary = OutcomeHead.summary(resultBytes: bytes)
            link.conclude(
                head.attempt, .exception, .limitExceeded, detail, parts: [(.exceptionSummary, summary)])
            return true
        }
        lastObjectNumber = lastObjectNumber == .max ? 1 : lastObjectNumber + 1
        let id = ObjectID(task: head.attempt.task, number: lastObjectNumber)
        let reference = store.add(place.value(in: record, of: process), as: id, now: now)
        let link = link.outgoing
        link.beginRecord(.workerFinished)
        link.writer.outcomeHead(head)
        process.input.withBody(record) { body in
            link.writer.raw(body.extracting(OutcomeHead.bytes..<place.payload.whole.lowerBound))
            link.writer.stored(reference)
            link.writer.raw(body.extracting(place.payload.whole.upperBound..<body.byteCount))
        }
        for (index, attachment) in record.attachments.enumerated() where !place.attachments.contains(index) {
            link.attach(attachment)
        }
        link.endRecord()
        returnUnexpected(calling: function, resultBytes: bytes)
        return true
    }

    /// Returns the attempts that were admitted with too little room, if their results would not fit. When
    /// they come back, they wait for it.
    private func returnUnexpected(calling function: FunctionRow, resultBytes: Int) {
        guard core.attemptCount * resultBytes > store.freeBytes else { return }
        for payload in payloads where payload.function == function && payload.resultBytes < resultBytes / 2 {
            guard payload.frame != nil, let handle = payload.handle else { continue }
            absorb(.retractRequested(handle))
        }
    }

    /// Opens the ports at which other workers fetch objects. By default, only a worker that reaches its
    /// scheduler over tcp has them, on the same interface.
    func listenForTransfers() throws(WorkerError) {
        try openTransferPorts()
        if let address = store.sealedAddress {
            logger.info("serving chunks", metadata: ["address": "\(address)"])
        } else if store.lacksNamedSealedPort {
            logger.warning("the worker opens no --chunk-port without --transfer-listen tcp://HOST:PORT")
        }
    }

    private func openTransferPorts() throws(WorkerError) {
        switch configuration.transfers {
        case .relayed: return
        case .at(let host, let port):
            do throws(TransportError) {
                let address = try store.listen(host: host, port: port)
                logger.info("serving objects", metadata: ["address": "\(address)"])
                parts.host = host
                parts.objectAddress = address
            } catch {
                throw WorkerError("The worker cannot serve objects at --transfer-listen: \(error)")
            }
        case .automatic:
            guard case .tcp(let scheduler, _) = try? Address.list(configuration.scheduler)[0] else { return }
            guard let own = Machine.address(towards: scheduler.filter { $0 != "[" && $0 != "]" }),
                let address = try? store.listen(host: own.contains(":") ? "[\(own)]" : own, port: 0)
            else {
                return logger.warning(
                    "no address for other workers was found, so objects are relayed; give --transfer-listen")
            }
            logger.info("serving objects", metadata: ["address": "\(address)"])
            parts.host = own.contains(":") ? "[\(own)]" : own
            parts.objectAddress = address
        }
        do throws(TransportError) {
            if let host = parts.host { try store.listenForSealedReads(host: host) }
        } catch {
            throw WorkerError("The worker \(error)")
        }
    }
}
