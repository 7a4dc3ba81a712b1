import Foundation
import Isthmus
import TestSupport

/// A Python class for pools, and the folder through which a test steers and watches it.
final class PoolModel: Sendable {
    static let constructor = TaskFunction.python(
        source: """
            import ctypes, os, signal, time
            class Model:
                def __init__(self, folder, version="v1"):
                    self.folder, self.version = folder, version
                    self.note("starts", os.getpid())
                    while self.has("loading"): time.sleep(0.002)
                    if version == "crashing": os._exit(3)
                    if version == "bad" or self.has("broken"): raise OSError("no weights")
                def has(self, name): return os.path.exists(f"{self.folder}/{name}")
                def note(self, name, value):
                    with open(f"{self.folder}/{name}", "a") as file: file.write(f"{value}\\n")
                def pid(self): return os.getpid()
                def which(self): return self.version
                def echo(self, value):
                    self.note("ran", value)
                    return value
                def hold(self, gate):
                    self.note("holding", os.getpid())
                    while not self.has(gate): time.sleep(0.002)
                    return self.version
                def compiled(self):
                    os.mkfifo(f"{self.folder}/pipe")
                    pipe, size = os.open(f"{self.folder}/pipe", os.O_RDWR), 2 << 20
                    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
                    try:
                        ctypes.PyDLL(None).write(pipe, bytes(size), size)
                    finally:
                        os.close(pipe)
                        signal.pthread_sigmask(signal.SIG_SETMASK, [])
                def tokens(self, gate):
                    yield os.getpid()
                    self.hold(gate)
                    yield os.getpid()
                def resumable(self, gate):
                    yield 0
                    self.hold(gate)
                    yield os.getpid()
                def double(self, numbers, plus=None):
                    self.note("batches", len(numbers))
                    if -1 in numbers: raise ValueError("negative")
                    if -2 in numbers: os._exit(1)
                    if -3 in numbers: return numbers[1:]
                    plus = plus or [0] * len(numbers)
                    return [object() if n == -4 else 2 * n + more for n, more in zip(numbers, plus)]
                def scaled(self, numbers, factor): return [factor * n for n in numbers]
                def choose(self, texts, labels): return [labels[len(text) % len(labels)] for text in texts]
                def compute(self, steps):
                    sum(range(steps[0]))
                    return [os.getpid()] * len(steps)
                def slowly(self, numbers):
                    self.note("batches", len(numbers))
                    self.hold("open")
                    return numbers
                def rows(self, numbers, width):
                    import numpy
                    return numpy.array(numbers, "f4")[:, None] * numpy.ones(width[0], "f4")
            """, name: "Model")

    let folder = NSTemporaryDirectory() + "/isthmus-test-\(UUID().uuidString)"

    init() throws {
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    func pool(
        size: Int = 2, _ options: ActorOptions = ActorOptions(), serving: ServingOptions? = ServingOptions(),
        client: Client? = nil
    ) async throws -> ActorPool<Any> {
        let client = if let client { client } else { try await SharedCluster.client }
        let pool =
            if let serving {
                try await client.actorPool(
                    Self.constructor, folder, size: size, options: options, serving: serving)
            } else {
                try await client.actorPool(Self.constructor, folder, size: size, options: options)
            }
        try await pool.ready()
        return pool
    }

    func create(_ name: String) {
        _ = FileManager.default.createFile(atPath: "\(folder)/\(name)", contents: nil)
    }
    func remove(_ name: String) throws { try FileManager.default.removeItem(atPath: "\(folder)/\(name)") }
    func has(_ name: String) -> Bool { FileManager.default.fileExists(atPath: "\(folder)/\(name)") }

    /// What the actors have noted under this name.
    func numbers(_ name: String) -> [Int] {
        let text = (try? String(contentsOfFile: "\(folder)/\(name)", encoding: .utf8)) ?? ""
        return text.split(separator: "\n").compactMap { Int($0) }
    }

    /// Occupies one place of the pool until the file `gate` exists.
    @discardableResult func hold(_ pool: ActorPool<Any>, until gate: String = "open") async throws
        -> RemoteTask<
            String
        >
    {
        let before = numbers("holding").count
        let call = try await pool.call("hold", gate, as: String.self)
        try await eventually("the call runs") { numbers("holding").count > before }
        return call
    }

    /// Lets `compiled` return.
    func endCompiledCode() async throws {
        try await eventually("all is written") { readPipe(atMost: 1 << 20) == 0 }
    }

    /// Waits until `compiled` writes more than its pipe holds. After a sign from Python code, a cancellation
    /// could still interrupt the method before it gets there.
    func awaitCompiledCode() async throws {
        try await eventually("the call is in compiled code") { readPipe(atMost: 1) == 1 }
    }

    /// It never blocks, because the time limit of a test could not end that.
    private func readPipe(atMost count: Int) -> Int {
        let pipe = unsafe open("\(folder)/pipe", O_RDONLY | O_NONBLOCK)
        guard pipe >= 0 else { return -1 }
        defer { close(pipe) }
        var bytes = [UInt8](repeating: 0, count: count)
        return unsafe read(pipe, &bytes, count)
    }
}
