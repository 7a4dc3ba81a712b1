import SchedulerCore

/// The cases of the scheduler core's `Action` and of its store entries.
enum SchedulerActionName: UInt8, CaseIterable {
    case recordSubmitted, recordDispatched, recordCancelled, recordEnded, recordReleased
    case recordSessionOpened, recordSessionClosed, recordRestarted, recordMark
    case accept, supply, assign, runInside, retract, stop, conclude, deliver
    case notifyStarted, forget, dropValue, blame, forgetSession, drain, freeSlot

    init(_ action: Action) {
        switch action {
        case .record(_, .submitted): self = .recordSubmitted
        case .record(_, .dispatched): self = .recordDispatched
        case .record(_, .cancelled): self = .recordCancelled
        case .record(_, .ended): self = .recordEnded
        case .record(_, .released): self = .recordReleased
        case .record(_, .sessionOpened): self = .recordSessionOpened
        case .record(_, .sessionClosed): self = .recordSessionClosed
        case .record(_, .restarted): self = .recordRestarted
        case .record(_, .mark): self = .recordMark
        case .accept: self = .accept
        case .supply: self = .supply
        case .assign: self = .assign
        case .runInside: self = .runInside
        case .retract: self = .retract
        case .stop: self = .stop
        case .conclude: self = .conclude
        case .deliver: self = .deliver
        case .notifyStarted: self = .notifyStarted
        case .forget: self = .forget
        case .dropValue: self = .dropValue
        case .blame: self = .blame
        case .forgetSession: self = .forgetSession
        case .drain: self = .drain
        case .freeSlot: self = .freeSlot
        case .recompute, .discardValue, .deliverLoss: preconditionFailure("these workers have no stores")
        }
    }
}
