/// Puts the advice of the scheduler and the bridge into Swift's spelling.
///
/// They cannot do that themselves, because clients of both languages may read one outcome. Each phrase has
/// some words of its sentence, so that the messages of other libraries stay as they are.
/// `Tests/Tidy/test_remedies.py` compares the phrases with their sources.
enum Remedies {
    private static let phrases: [(python: String, swift: String)] = [
        ("installed with Client(packages=[...])", "installed with the client's `packages:` or `project:`"),
        ("with Client(py_modules=[...])", "with `pythonModules:`"),
        ("to the client's `packages`", "to the client's `packages:`"),
        ("the path (PYTHONPATH, sys.path) before", "PYTHONPATH before"),
        (" Or send its functions and classes by value: cloudpickle.register_pickle_by_value(module)", ""),
        ("with py_modules, or name its wheel", "with `pythonModules:`, or name its wheel"),
        ("working_dir works only", "workingDirectory works only"),
        (#"submit it with backend="native""#, #"submit it with `placement: .init(backend: "native")`"#),
        (#"or say backend="native""#, #"or say `placement: .init(backend: "native")`"#),
        (#"one piece: use backend="native""#, #"one piece: use `placement: .init(backend: "native")`"#),
        ("only tasks with the option backend=", "only tasks with the placement backend: "),
        ("of fallback=False or backend_options", "of `fallback: false` or `backendOptions:`"),
        ("backend_options is a JSON", "backendOptions is a JSON"),
        ("backend_options are those of", "backendOptions are those of"),
        ("backend_options is not JSON", "backendOptions is not JSON"),
        ("backend_options: the queue", "backendOptions: the queue"),
        ("backend_options: this backend", "backendOptions: this backend"),
        (#"Client(on="ray://HOST:10001")"#, #"Client.makeEmbedded(on: "ray://HOST:10001")"#),
        (#"Client(on="dask://HOST:8786")"#, #"Client.makeEmbedded(on: "dask://HOST:8786")"#),
        ("submitted with idempotent=False", "submitted with `isIdempotent: false`"),
        ("its task has idempotent=False", "its task has `isIdempotent: false`"),
        ("twice despite idempotent=False", "twice despite `isIdempotent: false`"),
        (#"coroutine function: use mode="asyncio""#, "coroutine function: use `mode: .asyncio`"),
        (#"coroutine function: use mode="thread""#, "coroutine function: use `mode: .thread`"),
        ("or submit the task with cache=False", "or submit the function without `cached()`"),
        ("a URL, or cache=True", "a URL, or `cached()` without a directory"),
        (": call restart_executors()", ": call restartExecutors()"),
        ("bytes; raise its max_bytes", "bytes; raise its `maxBytes:`"),
    ]

    /// One pass over a traceback is enough with this index, also if a million tasks fail.
    private static let byFirstByte = (0...UInt8.max).map { byte in
        phrases.filter { $0.python.utf8.first == byte }.map {
            (python: Array($0.python.utf8), swift: $0.swift)
        }
    }

    static func inSwift(_ text: String) -> String {
        var rest = Array(text.utf8)[...]
        var result: [UInt8] = []
        while let byte = rest.first {
            if let phrase = byFirstByte[Int(byte)].first(where: { rest.starts(with: $0.python) }) {
                result += phrase.swift.utf8
                rest.removeFirst(phrase.python.count)
            } else {
                result.append(rest.removeFirst())
            }
        }
        return String(decoding: result, as: UTF8.self)
    }
}
