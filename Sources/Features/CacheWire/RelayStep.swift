// A client that cannot reach a node sends each request as an *exchange* through the scheduler: the units of
// the request in steps, then empty steps until it has the reply. Each step is a call of the service, and is
// answered by the node with the next bytes of the reply, if there is one yet.

/// What precedes the bytes of a step.
package struct RelayStep: Sendable {
    /// Chooses the node, so a client stays with one.
    package var route: UInt64
    /// Random.
    package var exchange: UInt64
    /// From 0 in each exchange.
    package var number: UInt64
    package var units: [UInt8]

    /// The first byte of an answer. After `startOver`, the request may or may not have been carried out.
    package static let goOn: UInt8 = 0
    package static let startOver: UInt8 = 1

    package init(route: UInt64, exchange: UInt64, number: UInt64, units: [UInt8]) {
        self.route = route
        self.exchange = exchange
        self.number = number
        self.units = units
    }

    package init?(_ bytes: [UInt8]) {
        var reader = MessageReader(EncodedMessage(bytes))
        guard reader.byte() == 1 else { return nil }
        self.init(
            route: reader.number(), exchange: reader.number(), number: reader.number(), units: reader.rest())
        guard reader.isValid else { return nil }
    }

    package var bytes: [UInt8] {
        var writer = MessageWriter(kind: 1)
        for value in [route, exchange, number] { writer.number(value) }
        writer.rest(units)
        return writer.message.bytes
    }
}
