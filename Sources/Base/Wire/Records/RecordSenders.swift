// The record types that each peer may send. A receiver switches over the types of its sender, so the
// compiler reports where a new record type is not handled. Any other record is a protocol error of the
// sender.

/// A subset of the record types, with the same raw values.
package protocol RecordSubset: RawRepresentable<UInt8>, CaseIterable, Sendable {}

extension RecordSubset {
    /// Nil if this sender may not send the record.
    package init?(_ type: RecordType) { self.init(rawValue: type.rawValue) }
}

extension RecordType {
    package enum OfClient: UInt8, RecordSubset {
        case defineFunction = 1
        case forgetFunction = 2
        case defineOptions = 3
        case submit = 4
        case cancel = 5
        case release = 6
        case setup = 7
        case want = 8
        case blocked = 9
        case expect = 10
        case skip = 11
        case memory = 12
        case transfer = 13
        case batches = 14
        case call = 15
        case demand = 16
        case forgetOptions = 26
        case suspend = 27
        case directEnd = 30
        /// The outcome of a task that it ran itself, or of a direct call.
        case workerFinished = 33
    }

    package enum OfWorker: UInt8, RecordSubset {
        case workerFinished = 33
        case workerStarted = 34
        case returned = 35
        case report = 36
        case holding = 37
        case store = 60
        case serviceMessage = 63
    }

    /// Records from a scheduler to a client.
    package enum ToClient: UInt8, RecordSubset {
        case transfer = 13
        case accepted = 17
        case outcome = 18
        case started = 20
        case backends = 21
        case runInside = 22
        case memoryReport = 23
        case batchReport = 24
        case reply = 25
        case suspended = 28
        case directOffer = 29
        /// The definition for a `runInside` that follows.
        case function = 49
        case serviceMessage = 63
    }

    /// Records from a scheduler to a worker.
    package enum OfScheduler: UInt8, RecordSubset {
        case directAttempt = 31
        case function = 49
        case assign = 50
        case retract = 51
        case stop = 52
        case workerSetup = 53
        case forgetSession = 54
        case forgetWorkerFunction = 55
        case drain = 56
        case value = 57
        case forgetValues = 58
        case freeSlot = 59
        case store = 60
        case disown = 61
        case recorded = 62
        case serviceMessage = 63
    }

    package enum OfExecutor: UInt8, RecordSubset {
        case directAttempt = 31
        case workerFinished = 33
        case workerStarted = 34
        case returned = 35
        case report = 36
        case serviceMessage = 63
        case ready = 65
        case failed = 66
    }

    /// Records from a worker to an executor, after the greeting.
    package enum ToExecutor: UInt8, RecordSubset {
        case directAttempt = 31
        case function = 49
        case assign = 50
        case retract = 51
        case stop = 52
        case workerSetup = 53
        case forgetSession = 54
        case forgetWorkerFunction = 55
        case serviceMessage = 63
        case shutdown = 67
        case devices = 68
        case forgetSegment = 69
        case spareLimit = 70
    }
}
