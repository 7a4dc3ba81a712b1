import Foundation
import Isthmus

// Functions that name their parameters, with a type of each kind that bindings describe.

private enum Size: String, Codable {
    case small
    case extraLarge = "XL"
}

private enum Level: Int, Codable, CaseIterable {
    case low = -1
    case high = 7
}

private enum Only: Double, Codable { case whole = 2 }

private struct Item: Codable, Hashable {
    var size: Size
    var note: String?
    var count: Int
}

private struct Bill: Codable {
    var items: [Item]
    var total: Double
}

private struct Folder: Codable {
    struct Link: Codable {
        var target: Folder
        var weight: Int
    }

    var links: [Link]
    var name: String
}

private final class Chain: Codable, Sendable {
    let next: Chain?
}

private struct Page<Element: Codable & Sendable>: Codable { var first: Element }
private struct Label: Codable, RawRepresentable { var rawValue: String }
private struct Empty: Codable {}

/// Its fields hide names that their own annotations need in Python.
private struct Kinds: Codable {
    var date: CalendarDate
    var datetime: Date
    var uuid: UUID
    var decimal: Decimal
    var bytes: Data
    var list: [Int8?]
    var set: Set<Size>
    var dict: [Level: Duration]
    var items: Set<Item>
    var page: Page<Label>
    var only: Only
    var empty: Empty
    var url: URL
}

private struct Route: Codable {
    enum CodingKeys: String, CodingKey {
        case from
        case firstItem = "first-item"
    }

    var from: String
    var firstItem: Item?
}

private indirect enum Term: Codable, Sendable {
    case negated(Term)
    case number(Int)
}

private struct Either: Codable {
    var text: String

    init(from decoder: any Decoder) throws {
        let value = try decoder.singleValueContainer()
        text = try (try? value.decode(Int.self)).map { "\($0)" } ?? value.decode(String.self)
    }

    func encode(to encoder: any Encoder) throws { try (Int(text) ?? 0).encode(to: encoder) }
}

private struct Partly: Codable {
    var term: Term
    var either: Either
    var range: Range<Int>
    var count: Int
}

private struct Trapping: Decodable {
    init(from decoder: any Decoder) throws {
        if try Int(from: decoder) < 100 { fatalError("too small") }
    }
}

private struct Lopsided: Codable {
    var count: Int

    func encode(to encoder: any Encoder) throws { try count.encode(to: encoder) }
}

private struct Written: Encodable { var count = 1 }

private actor Basket {
    var items: [Item]

    init(_ items: [Item]) { self.items = items }
}

private func stream(of items: [Item]) -> AsyncStream<Item> {
    AsyncStream { continuation in
        for item in items { continuation.yield(item) }
        continuation.finish()
    }
}

func registerSignatures(in registry: inout TaskRegistry) {
    registry.register("bill", parameters: ["item", "price"], documentation: "The bill for an item.") {
        (item: Item, price: Double?) in Bill(items: [item], total: Double(item.count) * (price ?? 1))
    }
    registry.register("billTotal", parameters: ["bill"]) { (bill: Bill) in bill.total }
    registry.register(
        "2 odd-names", parameters: ["from", "self", "time out"],
        documentation: "\"\"\" \\N{ \0 \r é\u{2028}\n\n  # type: ignore\n\\\""
    ) { (first: Int, second: Int?, third: Int) async in [first, second, third] }
    registry.register("lambda") { (route: Route?) in route }
    registry.register("options") { (kinds: Kinds) in kinds }
    registry.register("sameFolder") { (folder: Folder, _: Chain?) in folder }
    registry.register("partly") { (partly: Partly) in partly }
    registry.register("opaque") { (_: Trapping, _: Lopsided, _: [Item: Int]) in Written() }
    registry.registerStream("itemsOf", parameters: ["size", "count"]) { (size: Size, count: Int?) in
        stream(of: (0..<(count ?? 1)).map { Item(size: size, count: $0) })
    }
    registry.registerActor("Basket", parameters: ["first", "name"], documentation: "Collects items.") {
        (first: Item, name: String?) in
        Basket([Item(size: first.size, note: name, count: first.count)])
    } methods: { actor in
        actor.method("add", parameters: ["item", "times"]) {
            (basket: isolated Basket, item: Item, times: Int?) in
            basket.items += Array(repeating: item, count: times ?? 1)
        }
        actor.method("close") { (basket: isolated Basket) in Bill(items: basket.items, total: 0) }
        actor.stream("items", parameters: ["skip"]) { (basket: isolated Basket, skip: Int?) in
            stream(of: Array(basket.items.dropFirst(skip ?? 0)))
        }
    }
}
