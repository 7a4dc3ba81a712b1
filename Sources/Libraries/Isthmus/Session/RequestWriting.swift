// The records of a client's requests.

import SessionTransport
import TaskModel
import Wire

extension ClientRequest {
    /// Writes this request as one record.
    func write(to link: OutgoingLink, _ transfers: inout ClientTransfers) {
        switch self {
        case .defineFunction(let number, let kind, let definition):
            link.beginRecord(.defineFunction)
            link.writer.functionHead(function: number, kind: kind, digest: blake2b128(definition))
            link.appendPayload(.neutral, definition)
        case .defineOptions(let number, let fields):
            link.beginRecord(.defineOptions)
            link.writer.uint32(number)
            link.writer.uint32(UInt32(fields.count))
            link.writer.fields(fields)
        case .forgetFunction(let number):
            link.beginRecord(.forgetFunction)
            link.writer.uint32(number)
        case .forgetOptions(let number):
            link.beginRecord(.forgetOptions)
            link.writer.uint32(number)
        case .submit(let task): task.begin(on: link, &transfers)
        case .setup(let function, let arguments):
            link.beginRecord(.setup)
            link.writer.uint32(function)
            link.writer.uint32(0)
            link.appendPayload(.neutral, arguments)
        case .cancel(let sequence, let scope):
            link.beginRecord(.cancel, flags: scope.flags)
            link.writer.uint64(sequence)
        case .want(let sequence):
            link.beginRecord(.want)
            link.writer.uint64(sequence)
        case .memory(let request):
            link.beginRecord(.memory)
            link.writer.uint64(request)
        case .blocked(let attempt, let goesOn):
            link.beginRecord(.blocked, flags: goesOn ? Record.goesOn : 0)
            link.writer.uint32(1)
            link.writer.uint32(0)
            link.writer.attempt(attempt)
        case .batches(let request):
            link.beginRecord(.batches)
            request.encode(into: &link.writer)
        case .expect(let sequence):
            link.beginRecord(.expect)
            link.writer.uint64(sequence)
        case .skip(let sequence):
            link.beginRecord(.skip)
            link.writer.uint64(sequence)
        case .releaseRange(let range):
            link.beginRecord(.release)
            link.writer.uint32(1)
            link.writer.uint32(0)
            link.writer.uint64(range.lowerBound)
            link.writer.uint64(range.upperBound - range.lowerBound)
        case .call(let call): call.begin(on: link)
        case .demand(let demand):
            link.beginRecord(.demand)
            demand.encode(into: &link.writer)
        case .directAnswer(let record):
            let isValue = record[0] == RecordType.workerFinished.rawValue
            link.beginRecord(isValue ? .workerFinished : .directEnd, flags: record[1])
            link.writer.raw(Array(record[Record.headerBytes...]))
        case .release: preconditionFailure("releases are written together")
        }
        link.endRecord()
    }
}

extension ServiceCall {
    fileprivate func begin(on link: OutgoingLink) {
        link.beginRecord(.call, flags: flags)
        do {
            try encode(into: &link.writer)
        } catch {
            preconditionFailure("the arguments of calls are small and flat: \(error)")
        }
    }
}

extension Submitted {
    /// Begins the record and writes its body.
    fileprivate func begin(on link: OutgoingLink, _ transfers: inout ClientTransfers) {
        let parentFlag = parent == nil ? 0 : Submission.hasParent
        var flags = parentFlag | directFlags | (isValue ? Submission.isValue : 0)
        if isRepeated { flags |= Submission.isRepeated }
        if case .original = arguments { flags |= Submission.isAttached }
        let upload = arguments.part(above: transfers.uploadBytesMin)
        link.beginRecord(.submit, flags: upload == nil ? flags : flags | Submission.isUploaded)
        link.writer.submissionHead(
            sequence: sequence, function: function, options: options, kind: kind,
            parent: parent, dependencies: dependencies)
        if let upload {
            transfers.upload(upload, of: sequence, over: link)
        } else {
            arguments.append(to: link)
        }
    }
}
