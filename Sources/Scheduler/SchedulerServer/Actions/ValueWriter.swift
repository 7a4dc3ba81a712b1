// Sends the values that an attempt depends on, each by the route that the core determines: before the
// attempt, as a reference to a value that the worker holds, or inside the record.

import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// A value that an attempt needs, and how it gets to the worker.
struct SuppliedValue {
    let task: TaskHandle
    let route: ValueRoute
}

/// The positions of values that arrived inline, but are sent as attachments because the record would become
/// too large.
struct DependencyPlan {
    var attached: Set<Int> = []
}

extension SchedulerLoop {
    /// Maximum number of inline bytes in one record. The frame that contains it must stay below
    /// `Limits.frameBytesAcceptedMax`.
    private static var inlineDependencyBytesMax: Int { Limits.frameBytesAcceptedMax / 2 }

    /// Decides which values are sent as attachments. References count with the size of their values, because
    /// the worker replaces them with the values when it writes to its executor.
    /// - Parameter hasStore: whether objects are sent as references.
    /// - Returns: nil if the values do not fit into one record.
    func planDependencies(besides submission: StoredRecord?, hasStore: Bool) -> DependencyPlan? {
        var plan = DependencyPlan()
        var inline = Int(submission?.bodyCount ?? 0) + supplied.count * PayloadView.headerBytes
        var attachments = Int(submission?.attachments ?? 0)
        for (position, supplied) in supplied.enumerated() {
            guard let value = tasks[supplied.task].outcome?.value()?.payload else { continue }
            attachments += value.attachments
            // Its main part may have to be attached as well.
            if let object = storedValue(of: supplied.task) {
                attachments += object.attachments + (hasStore ? 0 : 1)
            }
            if value.form == .inline, inline + value.inlineCount > Self.inlineDependencyBytesMax {
                plan.attached.insert(position)
                attachments += 1
            } else {
                inline += value.inlineCount
            }
        }
        let fits =
            inline <= Limits.frameBytesAcceptedMax - Limits.frameBytesMax
            && attachments <= Limits.attachmentsPerRecordMax
        return fits ? plan : nil
    }

    /// Sends the values that the worker is going to hold.
    mutating func sendAhead(to worker: WorkerPeer) {
        for supplied in supplied {
            guard case .ahead = supplied.route, let outcome = tasks[supplied.task].outcome,
                let value = outcome.value(), value.payload.form != .stored
            else { continue }
            sendAhead(
                StoredValue(value.payload, of: outcome.frame, firstAttachment: value.firstAttachment),
                of: tasks[supplied.task].id, to: worker)
        }
    }

    mutating func sendAhead(_ value: StoredValue, of task: TaskID, to worker: WorkerPeer) {
        // Tell the worker first which values it can drop. That makes space for this one.
        forgetValues(on: worker)
        worker.link.beginRecord(.value)
        worker.link.writer.taskID(task)
        worker.link.appendPayload(value)
        worker.link.endRecord()
        counters.dependencyBytesSent &+= UInt64(value.byteCount)
    }

    /// - Parameter attached: whether an inline value is sent as an attachment.
    mutating func append(
        _ supplied: SuppliedValue, attached: Bool, over link: OutgoingLink, at worker: WorkerPeer
    ) {
        guard let outcome = tasks[supplied.task].outcome, let value = outcome.value() else {
            link.writer.emptyPayload()
            return
        }
        let object = storedValue(of: supplied.task)
        if let object, worker.store != nil || supplied.route == .withTask {
            return append(object, over: link, at: worker)
        }
        let bytes = object?.object.bytes ?? outcome.byteCount(of: value)
        switch supplied.route {
        case .ahead, .reference:
            let reference = ObjectReference(
                tasks[supplied.task].id, at: worker.about.session, size: UInt64(bytes))
            link.writer.reference(value.payload.codec, reference)
            if case .reference = supplied.route { counters.dependencyBytesSaved &+= UInt64(bytes) }
            return
        case .fromAttempt:
            preconditionFailure("what is handed on has no outcome yet")
        case .withTask:
            counters.dependencyBytesSent &+= UInt64(bytes)
        }
        if attached {
            link.writer.payloadHeader(value.payload.codec, .attached, count: 0)
            link.attach(outcome.frame.withBytes(of: 0) { $0.copied(value.payload.inline) })
        } else {
            link.appendPayload(value.payload, of: outcome.frame, firstAttachment: value.firstAttachment)
        }
    }

    /// Tells the worker immediately which values it can drop.
    func forgetValues(on worker: WorkerPeer) {
        if worker.forgottenValues.isEmpty { return }
        worker.link.beginRecord(.forgetValues)
        worker.link.writer.uint32(UInt32(worker.forgottenValues.count))
        worker.link.writer.uint32(0)
        for task in worker.forgottenValues { worker.link.writer.taskID(task) }
        worker.link.endRecord()
        worker.forgottenValues.removeAll(keepingCapacity: true)
    }
}
