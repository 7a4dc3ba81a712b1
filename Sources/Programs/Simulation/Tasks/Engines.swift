// Other engines in the simulated cluster. Some workers represent one. Functions have other run times there,
// and each attempt takes longer than its function.

import TaskModel
import Wire

struct Engine: BitwiseCopyable {
    /// The names by which tasks and workers refer to engines. Number 0 is no engine.
    private static let names = ["", "ray", "dask"]
    static let count = names.count - 1
    /// The request for one of the cluster's own workers.
    static let none: UInt8 = 15

    static func name(_ engine: UInt8) -> String { engine == none ? "native" : names[Int(engine)] }

    /// A label that only its workers have.
    static func label(_ engine: UInt8) -> UInt8 { 1 << (3 + engine) }

    /// The run times of functions in percent of those on the cluster's own workers, by number.
    private var speeds = SIMD16<UInt16>(repeating: 100)
    /// The functions that cannot be loaded there, as a bit set.
    private var lacking: UInt32 = 0
    /// How much longer an attempt takes than its function.
    let overhead: Interval

    init(number: Int, _ random: inout RandomNumbers) {
        for function in 0..<TaskGenerator.functions {
            speeds[function] = random.element(of: [10, 50, 100, 400])
        }
        if number == 1, random.happens(500) { lacking = 1 << UInt32(random.below(3)) }
        overhead = .microseconds(random.element(of: [100, 2_000, 20_000]))
    }

    func duration(of spec: TaskSpec) -> Interval {
        let percent = Int64(speeds[Int(spec.program)])
        return Interval(nanoseconds: spec.duration.nanoseconds * percent / 100)
    }

    func canLoad(_ spec: TaskSpec) -> Bool { lacking >> spec.program & 1 == 0 }
}

extension TaskGenerator {
    /// Whether the task asks for a backend, and what it says about its work.
    static func drawBackend(
        _ setting: Setting, _ spec: inout TaskSpec, _ random: inout RandomNumbers
    ) {
        guard !setting.engines.isEmpty, spec.kind == .python else { return }
        spec.work = random.element(of: WorkKind.allCases)
        // A function must run often before other backends are explored. An engine rests only after several
        // functions have failed.
        if random.happens(setting.theme == .engines ? 500 : 900) { spec.function = 0 }
        spec.program = spec.function
        guard random.happens(setting.theme == .engines ? 700 : 500) else { return }
        let engines = setting.workers.map(\.engine).filter { $0 > 0 }
        spec.request = PlacementRequest()
        spec.request.backend = engines.isEmpty ? Engine.none : random.element(of: engines + [Engine.none])
        spec.fallsBack = random.happens(500)
        guard setting.theme == .engines else { return }
        if random.happens(200) { spec.isIdempotent = false }
        // If its engine is away, such a task may find no other worker.
        let asked = spec.request.backend
        if asked != Engine.none, random.happens(200) { spec.request.labels = Engine.label(asked) }
    }
}

extension WorkerOffer {
    /// Whether tasks with this request may run in the worker's backend, apart from fallbacks.
    func isEligible(for request: PlacementRequest) -> Bool {
        switch request.backend {
        case 0: engine == 0 || request.amounts == Amounts(cpus: 1)
        case Engine.none: engine == 0
        case let asked: engine == asked
        }
    }
}

extension TaskSpec {
    /// The options that concern the choice of a backend.
    var backendOptions: [Field] {
        var fields: [Field] = []
        if request.backend > 0 { fields.append(Field("backend", .string(Engine.name(request.backend)))) }
        if work != .unknown { fields.append(Field("kind", .string("\(work)"))) }
        if !fallsBack { fields.append(Field("fallback", .flag(false))) }
        return fields
    }
}

// MARK: Faults

extension TaskWorkload {
    /// All workers of an engine are gone at once, for a short or a long time.
    func loseEngine() {
        guard let engine = someEngine() else { return }
        // In a seed about engines, most losses are short, so that engines have enough to do.
        let isLong = world.random.happens(setting.theme == .engines ? 200 : 700)
        let longest: Interval = isLong ? .seconds(90) : .milliseconds(300)
        let absence = world.random.interval(.milliseconds(20), longest)
        world.coverage.count(.engineLoss)
        world.note(nil) { "\(Engine.name(engine)) is gone for \(absence.nanoseconds / 1_000_000) ms" }
        for worker in world.workers where worker.offer.engine == engine && worker.isRunning {
            worker.crash(closing: true, absence: absence)
        }
    }

    /// An engine loses everything that it runs, for some time.
    func breakEngine() {
        guard let engine = someEngine() else { return }
        let length = world.random.interval(
            .milliseconds(100), world.random.element(of: [.seconds(1), .seconds(20)]))
        world.coverage.count(.engineFailure)
        world.note(nil) { "\(Engine.name(engine)) loses its tasks for \(length.nanoseconds / 1_000_000) ms" }
        failures[Int(engine)] = EngineFailure(
            until: world.now + length, share: world.random.element(of: [1_000, 1_000, 900]))
    }

    /// An engine never returns. Nothing else is wrong then, and yet no task may wait for it for ever.
    func loseEngineForGood() {
        let mayRefuse = setting.unservableGrace != nil && setting.expected.isEmpty
        guard setting.theme == .engines, world.options.faults != .none, mayRefuse, world.random.happens(700),
            let engine = someEngine()
        else { return }
        world.coverage.count(.engineLoss)
        world.note(nil) { "\(Engine.name(engine)) is gone for good" }
        for worker in world.workers where worker.offer.engine == engine {
            worker.crash(closing: true, absence: ClusterSetting.never)
        }
    }

    /// The next fault; nil if there is none this time. In a seed about engines, there are fewer, because many
    /// tasks must end, and most are those of engines.
    func nextFault() -> Fault? {
        guard setting.theme == .engines else { return world.random.element(of: world.faults.injected) }
        if world.random.happens(700) { return nil }
        let own = [Fault.engineLoss, .engineFailure, .engineFailure].filter { world.faults.has($0) }
        return world.random.element(
            of: own.isEmpty || world.random.happens(300) ? world.faults.injected : own)
    }

    private func someEngine() -> UInt8? {
        let engines = setting.workers.map(\.engine).filter { $0 > 0 }
        return engines.isEmpty ? nil : world.random.element(of: engines)
    }

    func losesAttempt(on engine: UInt8) -> Bool {
        let failure = failures[Int(engine)]
        return !world.faults.isOver && world.now < failure.until && world.random.happens(failure.share)
    }
}

/// Until when an engine loses attempts, and how many, in thousandths.
struct EngineFailure: BitwiseCopyable {
    var until = Instant.origin
    var share = 0
}
