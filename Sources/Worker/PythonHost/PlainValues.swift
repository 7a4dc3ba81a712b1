// Converts small plain values between their neutral form and Python's objects. The bridge's codec takes
// longer for them than all the rest of a direct call.
//
// *Plain* are None, bools, signed integers of 64 bits, floats, texts and bytes, and lists and dicts with text
// keys of these. Subclasses are not. For anything else, including malformed data, the functions return None,
// and the bridge's codec decides.

internal import CPython
internal import TaskModel
internal import Wire

enum PlainValues {
    /// Deeper values are rare, and one that contains itself has to end somewhere.
    private static let depthMax = 8

    static var all: [BuiltinFunctions.Entry] {
        unsafe [.init("unpack_plain", oneArgument: unpack), .init("pack_plain", oneArgument: pack)]
    }

    private static let unpack: cpython_call = { _, object in
        unsafe Interpreter.entered { python throws(PythonError) in
            let data = try unsafe PyBytes(object!, python)
            guard data.count < Limits.directBatchBytesMax,
                let value = try? NeutralValue(decoding: unsafe data.bytes.bytes), isPlain(value, depth: 0)
            else { return try python.none() }
            return try make(value, python)
        }
    }

    private static let pack: cpython_call = { _, object in
        unsafe Interpreter.entered { python throws(PythonError) in
            var room = Limits.directBatchBytesMax
            guard let bytes = try? unsafe read(object!, depth: 0, room: &room)?.encoded() else {
                PyErr_Clear()
                return try python.none()
            }
            return try python.bytes(bytes[...])
        }
    }

    /// A map with such a key may stand for another type.
    private static func isPlain(key: NeutralValue) -> Bool {
        key.string?.utf8.starts(with: "isthmus.".utf8) == false
    }

    private static func isPlain(_ value: NeutralValue, depth: Int) -> Bool {
        switch value {
        case .null, .bool, .int, .float, .string, .bytes: true
        case .array(let items): depth < depthMax && items.allSatisfy { isPlain($0, depth: depth + 1) }
        case .map(let pairs):
            depth < depthMax
                && pairs.allSatisfy { isPlain(key: $0.key) && isPlain($0.value, depth: depth + 1) }
        default: false
        }
    }

    /// Safe: each function of the C API that makes an object returns a new reference.
    private static func make(_ value: NeutralValue, _ python: borrowing Interpreter) throws(PythonError)
        -> PyRef
    {
        switch value {
        case .bool(let flag): return try unsafe PyRef(PyBool_FromLong(flag ? 1 : 0), python)
        case .int(let number): return try python.int(Int(number))
        case .float(let number): return try unsafe PyRef(PyFloat_FromDouble(number), python)
        case .string(let text):
            return try unsafe PyRef(PyUnicode_FromStringAndSize(text, text.utf8.count), python)
        case .bytes(let bytes): return try python.bytes(bytes.array[...])
        case .array(let items):
            let list = try unsafe PyRef(PyList_New(0), python)
            for item in items {
                let made = try make(item, python)
                guard unsafe PyList_Append(list.borrowed, made.borrowed) == 0 else { throw .raised }
            }
            return list
        case .map(let pairs):
            let dict = try unsafe PyRef(PyDict_New(), python)
            for pair in pairs {
                let key = try make(pair.key, python)
                let item = try make(pair.value, python)
                guard unsafe PyDict_SetItem(dict.borrowed, key.borrowed, item.borrowed) == 0 else {
                    throw .raised
                }
            }
            return dict
        default: return try python.none()
        }
    }

    /// The references are borrowed. That is safe with the GIL, because no Python code runs for these types.
    /// - Parameter room: about how many more bytes the encoding may have.
    @unsafe private static func read(_ object: UnsafeMutablePointer<PyObject>, depth: Int, room: inout Int)
        -> NeutralValue?
    {
        room -= 9
        guard room > 0 else { return nil }
        let kind = unsafe cpython_kind(object)
        switch Int(kind) {
        case CPYTHON_NONE: return .null
        case CPYTHON_BOOL: return .bool(unsafe PyLong_AsLong(object) != 0)
        case CPYTHON_FLOAT: return .float(unsafe PyFloat_AsDouble(object))
        case CPYTHON_INT:
            let number = unsafe PyLong_AsLong(object)
            return unsafe number == -1 && PyErr_Occurred() != nil ? nil : .int(Int64(number))
        case CPYTHON_STR, CPYTHON_BYTES:
            var count = unsafe PyObject_Size(object)
            guard count < room,
                let start = unsafe kind == CPYTHON_STR
                    ? PyUnicode_AsUTF8AndSize(object, &count) : PyBytes_AsString(object)
            else { return nil }
            room -= count
            let bytes = unsafe UnsafeRawBufferPointer(start: start, count: count)
            return unsafe kind == CPYTHON_STR
                ? .string(String(decoding: bytes, as: UTF8.self)) : .bytes([UInt8](bytes))
        case CPYTHON_LIST where depth < depthMax:
            var items: [NeutralValue] = []
            let count = unsafe PyObject_Size(object)
            guard 9 * count < room else { return nil }
            for index in 0..<count {
                guard let item = unsafe read(PyList_GetItem(object, index), depth: depth + 1, room: &room)
                else { return nil }
                items.append(item)
            }
            return .array(items)
        case CPYTHON_DICT where depth < depthMax:
            var (pairs, position) = ([NeutralPair](), 0)
            var key: UnsafeMutablePointer<PyObject>?
            var item: UnsafeMutablePointer<PyObject>?
            while unsafe PyDict_Next(object, &position, &key, &item) != 0 {
                guard let name = unsafe read(key!, depth: depthMax, room: &room), isPlain(key: name),
                    let value = unsafe read(item!, depth: depth + 1, room: &room)
                else { return nil }
                pairs.append(NeutralPair(name, value))
            }
            return .map(pairs)
        default: return nil
        }
    }
}
