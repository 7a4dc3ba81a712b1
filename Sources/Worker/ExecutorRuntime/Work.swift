package import TaskModel
package import Wire

/// What an executor has to do next, in the order in which the worker sent it.
package enum Work: Sendable {
    /// The definition of a function, to which later attempts refer by its number.
    case function(ReceivedFunction)
    /// An initializer, to be run once before the first attempt of its session.
    case setup(ReceivedSetup)
    /// An attempt, to be run now and finished with `ExecutorChannel.finish`.
    case attempt(ReceivedAttempt)
    case forgetSession(SessionID)
    case forgetFunction(SessionID, UInt32)
    /// The GPUs for the following attempts, in the format of `CUDA_VISIBLE_DEVICES`.
    case devices(String)
    /// The host has no guests any more, and is the running attempt again. It has to be finished.
    case hostEnds
    /// Exit, because no more work will arrive. An executor that is replaced first waits for the tasks that
    /// its tasks have submitted, which would end with it.
    case shutdown(isReplaced: Bool)
}

/// A received record with its attachments.
package struct ReceivedRecord: Sendable {
    package let type: RecordType
    package let flags: UInt8
    package let body: [UInt8]
    package let attachments: [Attachment]
}

/// A payload of a record: its position in the body, and its first attachment.
package struct ReceivedPayload: Sendable, BitwiseCopyable {
    package let view: PayloadView
    let firstAttachment: Int

    package var codec: Codec { view.codec }
}

/// An attempt with everything that is needed to run it.
package struct ReceivedAttempt: Sendable {
    package let assignment: Assignment
    package let record: ReceivedRecord
    package let arguments: ReceivedPayload
    /// The values of the tasks that this one depends on. `dependency(n)` in the arguments refers to the
    /// n-th.
    package let dependencies: [ReceivedPayload]

    package var attempt: AttemptID { assignment.attempt }
}

extension Work {
    /// Whether the outcome before this work may wait until it is done.
    var isBatched: Bool {
        guard case .attempt(let attempt) = self else { return false }
        return attempt.record.flags & Record.mayGather != 0
    }
}

/// A function of a session, as its client defined it.
package struct ReceivedFunction: Sendable {
    package let session: SessionID
    package let function: UInt32
    package let kind: ExecutorKind
    package let record: ReceivedRecord
    package let definition: ReceivedPayload
}

/// An initializer of a session with its arguments.
package struct ReceivedSetup: Sendable {
    package let session: SessionID
    /// 0 if the arguments contain the callable.
    package let function: UInt32
    package let record: ReceivedRecord
    package let arguments: ReceivedPayload
}

extension ReceivedRecord {
    /// The number of received bytes for which there was no memory; 0 if the record is complete.
    package var missing: Int { attachments.reduce(0) { $0 + $1.missing } }

    /// The attachments that contain the out-of-band buffers of a pickle, without its main part.
    package func buffers(of payload: ReceivedPayload) -> ArraySlice<Attachment> {
        let first = payload.firstAttachment + (payload.view.form == .attached ? 1 : 0)
        return attachments[first..<(first + payload.view.buffers)]
    }

    /// The attachment that contains the main part; nil if the bytes are inline.
    package func attached(_ payload: ReceivedPayload) -> Attachment? {
        payload.view.form == .attached ? attachments[payload.firstAttachment] : nil
    }

    /// A copy of the main part, whether it is attached or inline. Empty if the payload has no bytes.
    package func bytes(of payload: ReceivedPayload) -> [UInt8] {
        if let attachment = attached(payload) { return attachment.copy() }
        return Array(body[payload.view.inline])
    }
}
