// The types whose form in Python is known without probing them.

import FoundationEssentials

typealias ContainerContent = (kind: Shape.Kind, key: (any Any.Type)?, element: any Any.Type)

/// A type that is described by the types of its content.
protocol ContainerType {
    static var withoutContent: Self { get }
    static var content: ContainerContent { get }
}

protocol OptionalType: ContainerType {}

extension Optional: OptionalType {
    static var withoutContent: Self { nil }
    static var content: ContainerContent {
        (.optional, nil, Wrapped.self)
    }
}

extension Array: ContainerType {
    static var withoutContent: Self { [] }
    static var content: ContainerContent {
        (.list, nil, Element.self)
    }
}

extension Set: ContainerType {
    static var withoutContent: Self { [] }
    static var content: ContainerContent {
        (.set, nil, Element.self)
    }
}

extension Dictionary: ContainerType {
    static var withoutContent: Self { [:] }
    static var content: ContainerContent {
        (.dictionary, Key.self, Value.self)
    }
}

/// A type without content that needs a description.
struct LeafType: Sendable {
    let kind: Shape.Kind
    /// Not zero or empty, which initializers that check their input refuse most often.
    let sample: any Sendable

    static func of(_ type: any Any.Type) -> LeafType? { all[ObjectIdentifier(type)] }

    private static let all: [ObjectIdentifier: LeafType] = {
        var all: [ObjectIdentifier: LeafType] = [:]
        func add<Value: Sendable>(_ kind: Shape.Kind, _ sample: Value?) {
            if let sample { all[ObjectIdentifier(Value.self)] = LeafType(kind: kind, sample: sample) }
        }
        func addInteger<Value: FixedWidthInteger & Sendable>(_ type: Value.Type) { add(.integer, Value(1)) }
        let integers: [any (FixedWidthInteger & Sendable).Type] = [
            Int.self, Int8.self, Int16.self, Int32.self, Int64.self, Int128.self,
            UInt.self, UInt8.self, UInt16.self, UInt32.self, UInt64.self, UInt128.self,
        ]
        for type in integers { addInteger(type) }
        add(.nothing, NoValue())
        add(.bool, true)
        add(.float, Double(1))
        add(.float, Float(1))
        add(.string, "a")
        add(.string, URL(string: "a"))
        add(.bytes, [UInt8(1)])
        add(.bytes, Data([1]))
        add(.uuid, UUID(uuidString: "00000000-0000-4000-8000-000000000000"))
        add(.decimal, Decimal(1))
        add(.instant, Date(timeIntervalSince1970: 1))
        add(.date, CalendarDate(year: 2000, month: 1, day: 1))
        add(.duration, Duration.seconds(1))
        add(.ndarray, try? NDArray([1.0]))
        add(.frame, DataFrame())
        add(.dynamic, DynamicValue.int(1))
        add(.actor, try? RemoteActor(id: "a", about: ActorAbout(.swift("a"), repeatsCalls: false)))
        return all
    }()
}

/// All cases of an enum without associated values; nil for other types.
///
/// Few enums are `CaseIterable`, and `CodingKeys` never is, so the cases are taken from the layout: such an
/// enum is stored as the number of its case, and its `Optional` stores nil as the first unused number.
func plainCases<Value>(of type: Value.Type) -> [Value]? {
    func isPlain(_ value: Value) -> Bool {
        let mirror = Mirror(reflecting: value)
        return mirror.displayStyle == .enum && mirror.children.isEmpty
    }
    // With `unsafeBitCast` to a generic type, the optimiser of Swift 6.3.1 crashes.
    func stored(_ number: UInt16) -> Value {
        unsafe withUnsafeBytes(of: number.littleEndian) { unsafe $0.load(as: type) }
    }
    func numbered<Tag: FixedWidthInteger>(by tag: Tag.Type) -> [Value]? {
        // Zero is a valid value of any type of this size. Cases with associated values come first.
        guard isPlain(stored(0)) else { return nil }
        let count = Int(unsafe withUnsafeBytes(of: Value?.none) { unsafe $0.load(as: tag) })
        return (0..<count).map { stored(UInt16($0)) }
    }
    guard !(type is any CustomReflectable.Type) else { return nil }
    switch (MemoryLayout<Value>.size, MemoryLayout<Value?>.size) {
    case (1, 1): return numbered(by: UInt8.self)
    case (2, 2): return numbered(by: UInt16.self)
    // An enum without cases has this size too, but it has no raw type.
    case (0, _) where type is any RawRepresentable.Type:
        let only = stored(0)
        return isPlain(only) ? [only] : nil
    default: return nil
    }
}
