// The outcomes that scenario files can name.

import TaskModel

extension OutcomeStatus {
    static var allNamed: [String: OutcomeStatus] {
        var named: [String: OutcomeStatus] = [:]
        for raw in UInt8.min...UInt8.max {
            if let status = OutcomeStatus(rawValue: raw) { named["\(status)"] = status }
        }
        return named
    }
}

extension OutcomeReason {
    static var allNamed: [String: OutcomeReason] {
        var named: [String: OutcomeReason] = [:]
        for raw in UInt8.min...UInt8.max {
            if let reason = OutcomeReason(rawValue: raw) { named["\(reason)"] = reason }
        }
        return named
    }
}
