internal import CPython
internal import ExecutorRuntime
internal import Posix
internal import Synchronization
internal import TaskModel
internal import Wire

/// Passes messages about stacks and breakpoints between the worker and Python. The task may be blocked, so a
/// thread delivers them, which exists only while there are some.
enum DebugFunctions {
    /// Requests pile up while compiled code holds the GIL. The worker answers them in another way.
    private static let waitingRequestsMax = 64
    private static let inbox = Mutex((messages: [DebugMessage](), hasThread: false))
    /// Safe: it is written once, before any message arrives, and only used with the GIL held.
    nonisolated(unsafe) private static var receiver: UnsafeMutablePointer<PyObject>?

    static var all: [BuiltinFunctions.Entry] {
        unsafe [.init("listen_for_debugging", arguments: listen), .init("send_debug", oneArgument: send)]
    }

    private static let listen: cpython_fastcall = { _, arguments, count in
        unsafe Interpreter.entered { python throws(PythonError) in
            guard count == 2 else { throw .runtime("listen_for_debugging() takes 2 arguments, not \(count)") }
            let signal = Int32(clamping: try unsafe python.int(arguments![1]!))
            unsafe receiver = arguments![0]
            unsafe Py_IncRef(receiver)
            BuiltinModule.channel.onDebugMessage { message in
                guard message.kind == .dumpRequest else {
                    post(message)
                    return nil
                }
                return message.reply(
                    .dumped, BuiltinModule.channel.takeDump { cpython_raise_in_child(signal) })
            }
            return try python.int(Int(BuiltinModule.channel.dumpDescriptor))
        }
    }

    private static let send: cpython_call = { _, object in
        unsafe Interpreter.entered { python throws(PythonError) in
            let given = try unsafe PyBytes(object!, python)
            let message = ServiceMessage(service: DebugMessage.service, unsafe [UInt8](given.bytes))
            python.released { BuiltinModule.channel.send(message) }
            return try python.none()
        }
    }

    private static func post(_ message: DebugMessage) {
        inbox.withLock { inbox in
            if message.kind == .stackRequest, inbox.messages.count >= waitingRequestsMax { return }
            inbox.messages.append(message)
            if inbox.hasThread { return }
            do {
                try OSThread(name: "debugging") { deliverAll() }.detach()
                inbox.hasThread = true
            } catch {
                writeError("isthmus: no thread can be started for debugging: \(error)\n")
            }
        }
    }

    private static func next() -> DebugMessage? {
        inbox.withLock { inbox in
            inbox.hasThread = !inbox.messages.isEmpty
            return inbox.hasThread ? inbox.messages.removeFirst() : nil
        }
    }

    private static func deliverAll() {
        let state = PyGILState_Ensure()
        defer { PyGILState_Release(state) }
        while let message = next() {
            let result = unsafe Interpreter.entered { python throws(PythonError) in
                let arguments = try python.tuple(1)
                try python.set(arguments, 0, try python.bytes(message.encoded.bytes[...]))
                return try unsafe PyRef(PyObject_CallObject(receiver, arguments.borrowed), python)
            }
            if unsafe result == nil { unsafe PyErr_WriteUnraisable(receiver) }
            unsafe Py_DecRef(result)
        }
    }
}
