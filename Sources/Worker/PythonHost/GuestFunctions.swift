internal import CPython
internal import ExecutorRuntime
internal import TaskModel

/// The functions of the module `_isthmus` for a host and its guests.
enum GuestFunctions {
    static var all: [BuiltinFunctions.Entry] {
        unsafe [
            .init("concurrency", noArguments: concurrency), .init("begin_hosting", oneArgument: beginHosting),
            .init("next_guest", noArguments: nextGuest), .init("finish_guest", arguments: finishGuest),
            .init("guest_attempt", oneArgument: guestAttempt),
            .init("watch_for_work", noArguments: watchForWork), .init("keep_output", oneArgument: keepOutput),
        ]
    }

    private static let concurrency: cpython_call = { _, _ in
        unsafe Interpreter.entered { python throws(PythonError) in
            try python.int(BuiltinModule.channel.concurrency)
        }
    }

    private static let beginHosting: cpython_call = { _, object in
        unsafe Interpreter.entered { python throws(PythonError) in
            let serially = try unsafe python.int(object!) != 0
            python.released { BuiltinModule.channel.beginHosting(serially: serially) }
            return try python.int(Int(BuiltinModule.channel.guestDescriptor))
        }
    }

    private static let watchForWork: cpython_call = { _, _ in
        unsafe Interpreter.entered { python throws(PythonError) in
            try python.int(Int(BuiltinModule.channel.watchForWork()))
        }
    }

    private static let keepOutput: cpython_call = { _, object in
        unsafe Interpreter.entered { python throws(PythonError) in
            BuiltinModule.channel.keepOutput(bytes: max(0, try unsafe python.int(object!)))
            return try python.none()
        }
    }

    private static let nextGuest: cpython_call = { _, _ in
        unsafe Interpreter.entered { python throws(PythonError) in try BuiltinModule.makeGuestWork(python) }
    }

    private static let guestAttempt: cpython_call = { _, object in
        unsafe Interpreter.entered { python throws(PythonError) in
            let ticket = GuestTicket(clamping: try unsafe python.int(object!))
            guard let attempt = BuiltinModule.channel.attempt(ofGuest: ticket) else {
                return try python.none()
            }
            return try BuiltinFunctions.triple(attempt, python)
        }
    }

    private static let finishGuest: cpython_fastcall = { _, arguments, count in
        unsafe Interpreter.entered { python throws(PythonError) in
            guard count == 5 else { throw .runtime("finish_guest() takes 5 arguments, not \(count)") }
            let ticket = GuestTicket(clamping: try unsafe python.int(arguments![0]!))
            guard BuiltinModule.channel.attempt(ofGuest: ticket) != nil else {
                throw .runtime("guest \(ticket) is not running")
            }
            try unsafe BuiltinFunctions.finish(arguments! + 1, guest: ticket, &python)
            return try python.none()
        }
    }
}
