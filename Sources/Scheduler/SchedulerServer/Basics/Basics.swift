import SessionTransport

/// What nearly all parts use. It is only passed to initializers, and each class keeps the fields it needs.
struct Basics {
    let tables: Tables
    let acceptor: Acceptor
    let telemetry: Telemetry
    let objects: ObjectTables
    let outbox: Outbox

    init(_ tables: Tables, acceptor: Acceptor, telemetry: Telemetry) {
        self.tables = tables
        self.acceptor = acceptor
        self.telemetry = telemetry
        objects = ObjectTables(tables)
        outbox = Outbox(tables, telemetry: telemetry)
    }
}
