import CacheCore
import CacheWire
import TaskModel

/// The node's side of the exchanges with clients that cannot reach it; see `RelayStep`.
final class RelayDesk {
    private final class Exchange {
        var request = UnitReader()
        var reply = UnitQueue()
        var nextStep: UInt64 = 0
        /// The call that waits for the reply.
        var waiting: UInt64?
        var usedAt = Instant.origin
    }

    /// Tells the caller of an exchange from the token of a line.
    private static let mark: UInt64 = 1 << 63
    /// A client that is silent for so long in the middle of an exchange has to start over.
    private static let patience = Interval.seconds(60)

    private let tell: (ServiceNote) -> Void
    private var exchanges: [UInt64: Exchange] = [:]

    init(tell: @escaping (ServiceNote) -> Void) { self.tell = tell }

    /// - Returns: the request if it is now complete, and the caller to name to the core.
    func take(_ bytes: [UInt8], call: UInt64, now: Instant) -> (CacheRequest, caller: UInt64)? {
        guard let step = RelayStep(bytes) else { return nil }
        let caller = step.exchange | Self.mark
        let exchange = exchanges.removeValue(forKey: caller) ?? Exchange()
        var messages: [EncodedMessage] = []
        guard step.number == exchange.nextStep,
            (try? exchange.request.read(step.units[...], into: &messages)) != nil
        else {
            tell(.step([RelayStep.startOver], call: call))
            return nil
        }
        (exchange.nextStep, exchange.usedAt, exchanges[caller]) = (step.number + 1, now, exchange)
        guard case .request(let request)? = messages.first.flatMap(LineMessage.init) else {
            answer(call, of: caller, exchange)
            return nil
        }
        exchange.waiting = call
        return (request, caller)
    }

    /// Returns false if the caller is not an exchange.
    func reply(_ message: EncodedMessage, to caller: UInt64, now: Instant) -> Bool {
        guard caller & Self.mark != 0 else { return false }
        if let exchange = exchanges[caller], let call = exchange.waiting.take() {
            exchange.reply.append(message)
            exchange.usedAt = now
            answer(call, of: caller, exchange)
        }
        return true
    }

    private func answer(_ call: UInt64, of caller: UInt64, _ exchange: Exchange) {
        let units = exchange.reply.take(atMost: Limits.cacheRelayStepBytes)
        if !units.isEmpty, exchange.reply.isEmpty { exchanges[caller] = nil }
        tell(.step([RelayStep.goOn] + units, call: call))
    }

    func dropAbandoned(now: Instant) {
        exchanges = exchanges.filter { $0.value.waiting != nil || now < $0.value.usedAt + Self.patience }
    }
}
