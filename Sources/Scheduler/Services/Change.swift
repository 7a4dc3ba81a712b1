package import TaskModel
package import Wire

/// One step of a service's lasting state. All services share this form, so none needs a codec of its own.
/// The kinds and what their lists contain are part of the stored format.
package struct Change: Hashable, Sendable {
    package var kind: String
    package var name: String
    package var numbers: [Int64]
    package var texts: [String]
    package var values: [EncodedValue]

    package init(
        _ kind: String, _ name: String, _ numbers: [Int64] = [], texts: [String] = [],
        values: [EncodedValue] = []
    ) {
        self.kind = kind
        self.name = name
        self.numbers = numbers
        self.texts = texts
        self.values = values
    }

    /// The error for a change that does not fit the state.
    package var misfit: WireError { WireError("the change \(kind) of \(name) does not fit the state") }

    package var unknownKind: WireError {
        WireError("it has a change of the unknown kind \(kind); use a newer release")
    }
}

/// Takes the numbers, texts and values of a change from the front of their lists.
package struct ChangeReader {
    package private(set) var numbers: ArraySlice<Int64>
    private var texts: ArraySlice<String>
    package private(set) var values: ArraySlice<EncodedValue>

    package init(_ change: Change) {
        (numbers, texts, values) = (change.numbers[...], change.texts[...], change.values[...])
    }

    package mutating func number() throws(WireError) -> Int64 {
        guard let number = numbers.popFirst() else { throw WireError("a change lacks a number") }
        return number
    }

    package mutating func text() throws(WireError) -> String {
        guard let text = texts.popFirst() else { throw WireError("a change lacks a text") }
        return text
    }

    package mutating func value() throws(WireError) -> EncodedValue {
        guard let value = values.popFirst() else { throw WireError("a change lacks a value") }
        return value
    }

    package mutating func unsigned() throws(WireError) -> UInt64 { UInt64(bitPattern: try number()) }

    package mutating func session() throws(WireError) -> SessionID { SessionID(try unsigned()) }

    package mutating func callID() throws(WireError) -> CallID {
        CallID(session: try session(), request: try unsigned())
    }

    package mutating func owner() throws(WireError) -> Owner {
        let (session, task) = (try session(), TaskID(session: try session(), sequence: try unsigned()))
        let number = UInt32(truncatingIfNeeded: try number())
        return Owner(session, attempt: number == 0 ? nil : AttemptID(task: task, number: number))
    }
}

extension SessionID {
    package var number: Int64 { Int64(bitPattern: rawValue) }
}

extension CallID {
    /// As `ChangeReader.callID` reads it.
    package var numbers: [Int64] { [session.number, Int64(bitPattern: request)] }
}

extension Owner {
    /// As `ChangeReader.owner` reads it.
    package var numbers: [Int64] {
        guard let attempt else { return [session.number, 0, 0, 0] }
        let task = attempt.task
        return [session.number, task.session.number, Int64(bitPattern: task.sequence), Int64(attempt.number)]
    }
}
