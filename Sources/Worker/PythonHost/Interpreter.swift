internal import CPython

/// Proof that the GIL is held. Python objects can only be accessed through it. It cannot be copied, stored
/// or sent to another thread, and exists only for the duration of one call from Python.
struct Interpreter: ~Copyable {
    private init() {}

    /// Runs the body of a built-in function, which Python calls with the GIL held. Errors are raised as
    /// Python exceptions.
    static func entered(
        _ body: (inout Interpreter) throws(PythonError) -> PyRef
    ) -> UnsafeMutablePointer<PyObject>? {
        var python = Interpreter()
        do {
            return unsafe try body(&python).release()
        } catch {
            switch error {
            case .raised: break
            case .runtime(let text): unsafe PyErr_SetString(cpython_runtime_error(), text)
            }
            return nil
        }
    }

    /// Releases the GIL while `body` runs, so that other Python threads can run. The exclusive access to
    /// `self` makes the compiler reject a body that uses Python objects.
    mutating func released<Result>(_ body: () -> Result) -> Result {
        let state = unsafe PyEval_SaveThread()
        defer { unsafe PyEval_RestoreThread(state) }
        return body()
    }
}

/// Why a call into Python failed.
enum PythonError: Error {
    /// Python has an exception set, which is passed on to the calling Python code.
    case raised
    /// An error that will be raised as a `RuntimeError`.
    case runtime(String)
}

/// Owns a reference to a Python object. It is not sendable, because it must be released with the GIL held.
@safe struct PyRef: ~Copyable {
    private let pointer: UnsafeMutablePointer<PyObject>

    /// Takes ownership of a new reference, as most functions of the C API return it. Nil means that an
    /// exception is set.
    @unsafe init(_ new: UnsafeMutablePointer<PyObject>?, _ python: borrowing Interpreter) throws(PythonError)
    {
        guard let new = unsafe new else { throw .raised }
        unsafe pointer = new
    }

    deinit { unsafe Py_DecRef(pointer) }

    /// Gives up ownership of the reference.
    consuming func release() -> UnsafeMutablePointer<PyObject> {
        let pointer = unsafe pointer
        discard self
        return unsafe pointer
    }

    /// Valid only while this value exists.
    @unsafe var borrowed: UnsafeMutablePointer<PyObject> { unsafe pointer }
}

/// Creating objects.
extension Interpreter {
    func none() throws(PythonError) -> PyRef {
        unsafe Py_IncRef(cpython_none())
        return try unsafe PyRef(cpython_none(), self)
    }

    func int(_ value: Int) throws(PythonError) -> PyRef { try unsafe PyRef(PyLong_FromLong(value), self) }

    func int(_ value: UInt64) throws(PythonError) -> PyRef {
        try unsafe PyRef(PyLong_FromUnsignedLongLong(value), self)
    }

    func bytes(_ bytes: ArraySlice<UInt8>) throws(PythonError) -> PyRef {
        let object = unsafe bytes.withUnsafeBytes { bytes in
            unsafe PyBytes_FromStringAndSize(
                bytes.baseAddress?.assumingMemoryBound(to: CChar.self), bytes.count)
        }
        return try unsafe PyRef(object, self)
    }

    func tuple(_ count: Int) throws(PythonError) -> PyRef { try unsafe PyRef(PyTuple_New(count), self) }

    /// Sets an item of a new tuple.
    func set(_ tuple: borrowing PyRef, _ index: Int, _ item: consuming PyRef) throws(PythonError) {
        guard unsafe PyTuple_SetItem(tuple.borrowed, index, item.release()) == 0 else { throw .raised }
    }
}

/// Reading objects that Python owns for the duration of a call.
extension Interpreter {
    @unsafe func int(_ object: UnsafeMutablePointer<PyObject>) throws(PythonError) -> Int {
        let value = unsafe PyLong_AsLong(object)
        if value == -1, unsafe PyErr_Occurred() != nil { throw .raised }
        return value
    }

    @unsafe func string(_ object: UnsafeMutablePointer<PyObject>) throws(PythonError) -> String {
        var count = 0
        guard let text = unsafe PyUnicode_AsUTF8AndSize(object, &count) else { throw .raised }
        return unsafe String(
            decoding: UnsafeRawBufferPointer(start: text, count: count), as: UTF8.self)
    }

    /// The items of a tuple, as borrowed references.
    @unsafe func items(
        _ tuple: UnsafeMutablePointer<PyObject>
    ) throws(PythonError) -> [UnsafeMutablePointer<PyObject>] {
        let count = unsafe PyTuple_Size(tuple)
        guard count >= 0 else { throw .raised }
        var items: [UnsafeMutablePointer<PyObject>] = unsafe []
        for index in 0..<count {
            guard let item = unsafe PyTuple_GetItem(tuple, index) else { throw .raised }
            unsafe items.append(item)
        }
        return unsafe items
    }
}

/// The bytes of a Python object. The object's buffer is locked until this value is released.
@safe struct PyBytes: ~Copyable {
    private var view: Py_buffer

    @unsafe init(_ object: UnsafeMutablePointer<PyObject>, _ python: borrowing Interpreter)
        throws(PythonError)
    {
        unsafe view = Py_buffer()
        guard unsafe PyObject_GetBuffer(object, &view, Int32(CPYTHON_BUF_SIMPLE)) == 0 else {
            throw .raised
        }
    }

    deinit {
        var view = unsafe view
        unsafe PyBuffer_Release(&view)
    }

    var count: Int { unsafe view.len }

    /// Valid only while this value exists.
    @unsafe var bytes: UnsafeRawBufferPointer {
        unsafe UnsafeRawBufferPointer(start: view.buf, count: view.len)
    }
}
