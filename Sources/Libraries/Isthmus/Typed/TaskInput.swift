public import FoundationEssentials

/// What a typed call takes for a parameter of the type `InputValue`: such a value, or a task, step or job
/// that has one.
///
///     let invoice = try await client.submit(Shop.invoice(order: 7))
///     try await client.submit(Shop.archive(invoice: invoice))
///
/// The value of the task does not pass through this program. Arrays and dictionaries may contain tasks.
/// Generated types conform; for another type, write `extension Point: TaskInput {}`.
public protocol TaskInput<InputValue>: Encodable, Sendable {
    /// The type that the function receives.
    associatedtype InputValue = Self
}

extension RemoteTask: TaskInput {
    /// A task stands for its value.
    public typealias InputValue = Value
}

extension Array: TaskInput where Element: TaskInput {
    /// Each element may be a task.
    public typealias InputValue = [Element.InputValue]
}

extension Dictionary: TaskInput where Key: TaskInput, Value: TaskInput {
    /// Each value may be a task.
    public typealias InputValue = [Key: Value.InputValue]
}

extension Optional: TaskInput where Wrapped: TaskInput {
    /// The wrapped value may be a task.
    public typealias InputValue = Wrapped.InputValue?
}

extension Set: TaskInput where Element: TaskInput {}
extension Bool: TaskInput {}
extension Int: TaskInput {}
extension Int8: TaskInput {}
extension Int16: TaskInput {}
extension Int32: TaskInput {}
extension Int64: TaskInput {}
extension UInt: TaskInput {}
extension UInt8: TaskInput {}
extension UInt16: TaskInput {}
extension UInt32: TaskInput {}
extension UInt64: TaskInput {}
extension Float: TaskInput {}
extension Double: TaskInput {}
extension String: TaskInput {}
extension Duration: TaskInput {}
extension Data: TaskInput {}
extension Date: TaskInput {}
extension Decimal: TaskInput {}
extension URL: TaskInput {}
extension UUID: TaskInput {}
extension CalendarDate: TaskInput {}
extension DataFrame: TaskInput {}
extension DynamicValue: TaskInput {}
extension NDArray: TaskInput {}
extension NoValue: TaskInput {}
