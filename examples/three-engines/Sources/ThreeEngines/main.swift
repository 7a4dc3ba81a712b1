// Dask prepares a frame, Ray trains on it, a Swift function scores the model, and Celery reports.
import IsthmusEmbedded

struct Trip: Codable {
    let city: String
    let kilometres: Double
    let fare: Double
}

struct Tariff: Codable {
    let base: Double
    let rate: Double
}

var registry = TaskRegistry()
registry.register("score") { (tariffs: [String: Tariff], trips: [Trip]) -> [String: Double] in
    var errors: [String: Double] = [:]
    for (city, tariff) in tariffs {
        let own = trips.filter { $0.city == city }
        let misses = own.map { abs(tariff.base + tariff.rate * $0.kilometres - $0.fare) }
        errors[city] = misses.reduce(0, +) / Double(own.count)
    }
    return errors
}
await registry.serveIfExecutor()

func driving(_ engine: String) -> TaskOptions { TaskOptions(placement: .init(drives: engine)) }

let configuration = Client.Configuration.embedded(slots: 1) {
    $0.cluster.backends = ["dask?slots=2", "ray?slots=2", "celery://taxi.reports:app"]
    $0.cluster.swiftExecutable = Client.thisExecutable
    $0.pythonModules = ["taxi"]
    $0.forwardOutput = true
}
try await withClient(configuration) { client in
    let trips = try await client.submit(
        .python("taxi.trips:prepare"), as: [Trip].self, options: driving("dask"))
    let tariffs = try await client.submit(
        .python("taxi.tariffs:train"), trips, as: [String: Tariff].self, options: driving("ray"))
    let errors: [String: Double] = try await client.submit(.swift("score"), tariffs, trips).value

    // Swift builds a chord from handles of Celery's own objects.
    let celery = try await client.makeInterpreter(options: driving("celery")).import("celery")
    var lines: [PythonObject] = []
    for (city, error) in errors { lines.append(try await celery.signature("line", args: (city, error))) }
    let report = try await celery.chord(lines, celery.signature("report")).delay()
    print(try await report.get(timeout: 60).value(as: String.self))
}
