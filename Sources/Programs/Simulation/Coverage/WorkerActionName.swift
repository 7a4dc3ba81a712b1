import WorkerCore

/// The cases of the worker core's `Action`.
enum WorkerActionName: UInt8, CaseIterable {
    case start, send, retire, retract, stop, probe, kill, reportReturned, reportStarted, conclude, forget,
        leave

    init(_ action: Action) {
        switch action {
        case .start: self = .start
        case .send: self = .send
        case .retire: self = .retire
        case .retract: self = .retract
        case .stop: self = .stop
        case .probe: self = .probe
        case .kill: self = .kill
        case .reportReturned: self = .reportReturned
        case .reportStarted: self = .reportStarted
        // Only actors have the second, so it is counted among their situations.
        case .conclude, .answerEarly: self = .conclude
        case .forget: self = .forget
        case .leave: self = .leave
        }
    }
}
