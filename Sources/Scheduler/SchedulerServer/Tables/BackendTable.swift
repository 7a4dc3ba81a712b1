import TaskModel
import Wire

/// The names of backends. Their numbers are used by the core and in outcomes.
final class BackendTable {
    /// The cluster's own workers, which have the number 0.
    static let native = "native"

    private(set) var names = [native]
    /// Why an engine is unavailable, in the words of its worker.
    var problems: [String: String] = [:]

    /// Nil if there are too many (`Limits.backendsMax`).
    func number(of name: String) -> UInt8? {
        if let number = names.firstIndex(of: name) { return UInt8(number) }
        guard names.count <= Limits.backendsMax else { return nil }
        names.append(name)
        return UInt8(names.count - 1)
    }

    func name(_ number: UInt8) -> String { Int(number) < names.count ? names[Int(number)] : "\(number)" }

    var all: [BackendName] {
        names.indices.map { BackendName(number: UInt8($0), name: names[$0]) }
    }

    /// The kinds of work that an engine is made for. It runs them until they have been measured.
    static func kinds(suiting name: String) -> [WorkKind] {
        switch name {
        case "ray": [.cpu, .ml, .gpu]
        case "dask": [.dataframe, .io]
        case "celery": [.background]
        default: []
        }
    }
}
