import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Calls what the plugin has generated from python/pharmacy.py during this build.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PluginTests {
    private let aspirin = Pharmacy.Dose(drug: "aspirin", milligrams: 100)
    private let configuration = Client.Configuration.embedded(Pharmacy.self, slots: 1) {
        $0.cluster.python = Build.python
        $0.cluster.binary = Build.binary
    }

    @Test func `Described calls take values and the handles of tasks`() async throws {
        try await withClient(configuration) { client in
            let first = try await client.submit(Pharmacy.prescribe(drug: "a", kilograms: 7, form: .syrup))
            let second = try await client.submit(Pharmacy.prescribe(drug: "b", kilograms: 3))
            let total = try await client.submit(Pharmacy.total(doses: [first, second]))
            let third = try await client.submit(Pharmacy.prescribe(drug: "c", kilograms: total))
            let halves = try await client.submit(Pharmacy.halves(dose: first)).value.values
            #expect(try await third.value == Pharmacy.Dose(drug: "c", milligrams: 1000))
            #expect(halves.1 == Pharmacy.Dose(drug: "a", milligrams: 35, form: .syrup))
            #expect(try await client.submit(Pharmacy.total(doses: [])).value == 0)
            #expect(try await client.submit(Pharmacy.order(amounts: ["b": 1, "a": 2])).value == ["b", "a"])
            let amounts = ["b": 1, "a": 2]
            #expect(try await client.submit(Pharmacy.order(amounts: amounts)).value == ["a", "b"])
            _ = try await client.submit(Pharmacy.discard(dose: second)).value
            var days: [Int] = []
            for try await day in try await client.stream(Pharmacy.days(count: 3)) { days.append(day) }
            #expect(days == [0, 1, 2])
            #expect(try await Pharmacy(client).total(doses: [aspirin]) == 100)
        }
    }

    @Test(.needs(.packages("distributed", "ray")), arguments: ["dask", "ray"])
    func `A typed call brings its module to an engine`(engine: String) async throws {
        try await checkTypedCalls(on: engine, at: "\(engine)?slots=1")
    }

    @Test(.needs(.packages("celery")), .needs(.redis))
    func `A typed call brings its module to Celery`() async throws {
        let folder = URL.temporaryDirectory.appending(path: "isthmus-celery-\(getpid())")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let socket = folder.appending(path: "socket").path
        let address = "'redis+socket://\(socket)'"
        try "import celery\napp = celery.Celery(broker=\(address), backend=\(address))\n"
            .write(to: folder.appending(path: "clinic.py"), atomically: true, encoding: .utf8)
        // Safe: the suite runs alone, so no other thread reads the environment.
        unsafe setenv("PYTHONPATH", folder.path, 1)
        defer { unsafe unsetenv("PYTHONPATH") }
        var servers: [Process] = []
        defer {
            for server in servers.reversed() {
                kill(server.processIdentifier, SIGKILL)
                server.waitUntilExit()
            }
        }
        let worker = "-m celery -A clinic worker -P solo -I isthmus_bridge.engines.celery.task"
        for (program, arguments) in [
            (Machine.redisServer, ["--port", "0", "--unixsocket", socket]),
            (Build.python, worker.split(separator: " ").map(String.init)),
        ] {
            let server = Process()
            (server.executableURL, server.arguments) = (program.map { URL(filePath: $0) }, arguments)
            (server.standardOutput, server.standardError) = (FileHandle.nullDevice, FileHandle.nullDevice)
            try server.run()
            servers.append(server)
            try await eventually("Redis listens") { FileManager.default.fileExists(atPath: socket) }
        }
        try await checkTypedCalls(on: "celery", at: "celery://clinic:app")
    }

    private func checkTypedCalls(on engine: String, at address: String) async throws {
        var configuration = configuration
        configuration.cluster.backends = [address]
        try await withClient(configuration) { client in
            let options = TaskOptions(placement: .init(backend: engine, fallback: false))
            let dose = try await Pharmacy(client, options: options).prescribe(drug: "aspirin", kilograms: 10)
            #expect(dose == aspirin)
            let first = try await client.submit(Pharmacy.prescribe(drug: "a", kilograms: 7), options: options)
            let total = try await client.submit(Pharmacy.total(doses: [first, first]), options: options)
            #expect(try await total.value == 140)
            #expect(try await total.outcome.backend == engine)
            let job = try await client.enqueue(Pharmacy.total(doses: [dose]), options: options)
            #expect(try await job.result() == 100)
        }
    }

    @Test func `Each caller of a batched method gets the result of its own arguments`() async throws {
        try await withClient(configuration) { client in
            let pool = try await client.pool(Pharmacy.Labeller.make(shop: "a", size: 2), size: 1)
            try await withThrowingDiscardingTaskGroup { group in
                for number in 0..<24 {
                    let dose = Pharmacy.Dose(drug: "d\(number)", milligrams: Double(number))
                    let factor = Double(number % 2)
                    group.addTask {
                        #expect(try await pool.label(dose: dose) == "aa: d\(number) PILL")
                        let scaled = try await pool.scale(dose: dose, factor: factor)
                        #expect(
                            scaled
                                == .init(drug: dose.drug, milligrams: dose.milligrams * factor, form: .syrup))
                        let words = Array(repeating: "tea", count: number)
                        let counted = try await pool.count(words, letter: "t")
                        #expect(counted.0 == number && counted.1 == "t")
                    }
                }
            }
            var doses: [Double] = []
            for try await dose in try await pool.leaflet(drug: "a") { doses.append(dose.milligrams) }
            #expect(doses == [1, 2])
            try await pool.replace(with: Pharmacy.Labeller.make(shop: "b"))
            #expect(try await pool.ready_() == "b")
        }
    }

    @Test(.needs(.packages("numpy"))) func `Each caller gets its part of an array`() async throws {
        try await withClient(configuration) { client in
            let scales = try await client.pool(Pharmacy.Scales.make(), size: 1)
            let row = try await scales.rows(grams: 2)
            let wide = try await scales.wide(row: row, times: 2)
            let sum = try await scales.sums(row: row)
            #expect(try row.elements(as: Double.self) == [2, -2])
            #expect(try wide.elements(as: Double.self) == [2, -2, 2, -2])
            #expect(sum == 4)
        }
    }
}
