import WorkerCore

/// The cases of the worker core's `Action`.
enum WorkerActionName: UInt8, CaseIterable {
    case start, send, retire, retract, stop, probe, kill, reportReturned, reportStarted, conclude, forget,
        leave, answerEarly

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
        case .conclude: self = .conclude
        case .answerEarly: self = .answerEarly
        case .forget: self = .forget
        case .leave: self = .leave
        }
    }
}
