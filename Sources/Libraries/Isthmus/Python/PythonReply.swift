import Wire

/// The value of one task of an interpreter; see docs/internals/python-objects.md.
struct PythonReply: Sendable {
    enum Kind: Int {
        case object, value, exhausted
        /// The call waits for the result of a closure.
        case callback
        /// Nothing was done. Another Swift task has the interpreter to itself, so the request has to wait.
        case later
        /// The coroutine of the call goes on, but has made way for other requests.
        case suspended
        /// The cancelled call has no result.
        case stopped
    }

    let kind: Kind
    let content: NeutralValue
    let outcome: ReceivedOutcome
    let entry: TaskEntry
    /// Made at once, so that the object is released even if nobody asks for it.
    let reference: PythonReference?
    private let failures: FailureLog

    init(_ outcome: ReceivedOutcome, _ entry: TaskEntry, _ process: PythonProcess, number: Int) throws {
        let form = try outcome.neutralValue(of: entry)
        (self.outcome, self.entry) = (outcome, entry)
        failures = process.lease.session.forwarder.failures
        let parts = form.listed
        if parts.count < 2 {
            (kind, content, reference) = (.object, form, PythonReference(process, number, form: form))
        } else if parts.count == 2, case .int(let code) = parts[0], let kind = Kind(rawValue: Int(code)) {
            (self.kind, content, reference) = (kind, parts[1], nil)
        } else {
            throw outcome.unreadable("The interpreter's reply is of another version", nil, entry)
        }
    }

    var hasResult: Bool { kind == .object || kind == .value || kind == .exhausted }

    func object() throws(IsthmusError) -> PythonObject {
        guard let reference else { throw outcome.unreadable("The reply names no object", nil, entry) }
        return reference.object
    }

    func value<Value: Decodable>() throws(IsthmusError) -> Value {
        do throws(NeutralError) {
            return try content.decoded(as: Value.self)
        } catch {
            let detail = "the Python value does not fit the type \(Value.self): \(error)"
            var failure = outcome.failure(of: entry, detail: detail)
            failure.isOfHandle = true
            failures.note(IsthmusError.resultNotDecodable(failure))
            throw .resultNotDecodable(failure)
        }
    }
}

extension NeutralValue {
    /// The elements of a list; none for anything else.
    var listed: [NeutralValue] { if case .array(let elements) = self { elements } else { [] } }
}
