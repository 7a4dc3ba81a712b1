// Logs peers that could not be admitted. A peer retries again and again, and unknown peers may do so as fast
// as they can. Therefore the same failure is logged only once per `Limits.admissionLogInterval`, with the
// number of its repetitions.

import Logging
import SessionTransport
import TaskModel

struct AdmissionLog {
    private struct Entry {
        var until: Instant
        var suppressed = 0
    }

    private var entries: [AdmissionFailure: Entry] = [:]

    mutating func note(_ failure: AdmissionFailure, _ logger: Logger, _ now: Instant) {
        if let entry = entries[failure], now < entry.until {
            entries[failure]?.suppressed += 1
            return
        }
        if entries.count >= Limits.strangersToldMax {
            entries = entries.filter { now < $0.value.until }
            // There are more different failures than anyone would read.
            guard entries.count < Limits.strangersToldMax else { return }
        }
        let suppressed = entries[failure]?.suppressed ?? 0
        entries[failure] = Entry(until: now + Limits.admissionLogInterval)
        var metadata: Logger.Metadata = suppressed > 0 ? ["repeated": "\(suppressed)"] : [:]
        switch failure {
        case .unknownKey(let origin):
            metadata["peer"] = "\(origin)"
            metadata["advice"] = "add its line of `authorized` to that of this scheduler, unless revoked"
            logger.warning("a peer was refused: its key is not on the list", metadata: metadata)
        case .handshakeFailed(let address):
            metadata["address"] = "\(address)"
            metadata["advice"] =
                "its key file may be that of another scheduler, or it speaks another protocol"
            logger.warning("a peer was refused: it does not know this scheduler's key", metadata: metadata)
        case .noDescriptors(let address):
            metadata["address"] = "\(address)"
            logger.error(
                "no descriptor is left: nobody new is let in until some are; raise the limit (ulimit -n)",
                metadata: metadata)
        }
    }
}
