// swift-tools-version:6.2
import PackageDescription

/// One set of compiler rules for every target of ours: Swift 6 with strict concurrency and memory safety.
var rules: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableExperimentalFeature("Lifetimes"),
    .strictMemorySafety(),
]
// Only dev/build-products.sh sets this. The warning of a newer compiler must not break a user's build.
if Context.environment["ISTHMUS_BUILD_TARGETS"] != nil { rules.append(.treatAllWarnings(as: .error)) }
let settings = rules

/// The generated gRPC code is not ours to edit, so it gets the language mode and nothing else.
let generatedSettings: [SwiftSetting] = [.swiftLanguageMode(.v6)]

/// The executables carry the runtimes of Swift and C++ with them, so that a wheel works without a toolchain.
let staticRuntimes: [LinkerSetting] = [
    // What follows the first flag is what Foundation's static library needs and does not name by itself.
    .unsafeFlags(["-static-stdlib", "-l_FoundationCShims", "-l_FoundationCollections"]),
    // The runtime needs the library of C++. Using `FoundationInternationalization` would add 40 MB.
    .unsafeFlags(["-lstdc++"]),
    // If the executor loaded the system's libstdc++, the newer one of a conda environment would be ignored.
    .unsafeFlags(["-L", Context.packageDirectory + "/Sources/Base/CStandalone/linker"]),
    .unsafeFlags(["-Xclang-linker", "-static-libgcc"]),
]

/// The kernels are loaded into Python and into the executor. They have their own runtimes, and neither
/// export those nor use the ones of the process.
let loadableRuntimes: [LinkerSetting] = [
    .unsafeFlags(["-static-stdlib", "-Xclang-linker", "-static-libgcc"]),
    .unsafeFlags(["-L", Context.packageDirectory + "/Sources/Base/CStandalone/linker"]),
    .unsafeFlags(["-Xlinker", "--exclude-libs=ALL", "-Xlinker", "-Bsymbolic", "-Xlinker", "--no-undefined"]),
]

func standalone(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(
        name: name, dependencies: dependencies + ["CStandalone"], swiftSettings: settings,
        linkerSettings: staticRuntimes)
}

func ours(_ name: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .target(name: name, dependencies: dependencies, swiftSettings: settings)
}

/// A module whose small functions and constants are used for every task. The compiler inlines `package`
/// declarations into other modules only with this flag; even `@inlinable` has no effect on them.
func inlined(_ name: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .target(
        name: name, dependencies: dependencies,
        swiftSettings: settings + [.unsafeFlags(["-enable-cmo-everything"], .when(configuration: .release))])
}

/// Tests read their scenarios and vectors from the source tree; `exclude` names what is not Swift there.
/// Optimising the tests' own code takes longer than it saves, unless that code `computes` much.
func tests(
    _ name: String, _ dependencies: [Target.Dependency], exclude: [String] = [], computes: Bool = false,
    plugins: [Target.PluginUsage]? = nil
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies + ["TestTraits"], exclude: exclude,
        swiftSettings: settings + (computes ? [] : [.unsafeFlags(["-Onone"])]), plugins: plugins)
}

/// Adds targets, each of which has a folder of its name in `path`.
@MainActor func folder(_ path: String, _ targets: [Target]) {
    for target in targets { target.path = "\(path)/\(target.name)" }
    package.targets += targets
}

let package = Package(
    name: "isthmus",
    products: [
        .library(name: "Isthmus", targets: ["Isthmus"]),
        .library(name: "IsthmusEmbedded", targets: ["IsthmusEmbedded"]),
        .library(name: "IsthmusLifecycle", targets: ["IsthmusLifecycle"]),
        .library(name: "IsthmusRedis", targets: ["IsthmusRedis"]),
        .library(name: "IsthmusTracing", targets: ["IsthmusTracing"]),
        .library(name: "IsthmusGraph", targets: ["IsthmusGraph"]),
        .plugin(name: "IsthmusBindings", targets: ["IsthmusBindings"]),
        .library(name: "isthmus-kernels", type: .dynamic, targets: ["KernelLibrary"]),
        .executable(name: "isthmus", targets: ["IsthmusCommand"]),
        .executable(name: "isthmus-local", targets: ["LocalCommand"]),
        .executable(name: "isthmus-executor", targets: ["ExecutorCommand"]),
        .executable(name: "isthmus-simulator", targets: ["SimulatorCommand"]),
    ],
    // With more than one trait, SwiftPM would pass them in a random order, and compile everything again.
    traits: [
        .trait(
            name: "Operations",
            description: "IsthmusRedis and the command isthmus, which need NIO, gRPC and Hummingbird."),
        .default(enabledTraits: ["Operations"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser.git", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-collections.git", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-log.git", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics.git", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-distributed-tracing.git", from: "1.7.3"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle.git", from: "2.13.0"),
        .package(url: "https://github.com/grpc/grpc-swift-2.git", from: "2.4.3"),
        // Two handlers of streams hang on its `channelDebuggingCallbacks`, which are not meant for that.
        .package(url: "https://github.com/grpc/grpc-swift-nio-transport.git", .upToNextMinor(from: "2.9.2")),
        .package(url: "https://github.com/grpc/grpc-swift-protobuf.git", from: "2.4.1"),
        .package(url: "https://github.com/apple/swift-protobuf.git", from: "1.39.0"),
        // What gRPC is built on: its transport lacks limits for a TLS handshake and for single services.
        .package(url: "https://github.com/apple/swift-nio.git", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl.git", from: "2.37.6"),
        .package(url: "https://github.com/apple/swift-nio-http2.git", from: "1.46.0"),
        .package(url: "https://github.com/hummingbird-project/hummingbird.git", from: "2.28.1", traits: []),
        .package(url: "https://github.com/apple/swift-http-types.git", from: "1.8.0", traits: []),
        .package(url: "https://github.com/LebJe/TOMLKit.git", exact: "0.6.0"),
    ]
)

/// A product of a package that is fetched only with the trait `Operations`.
func operations(_ name: String, _ package: String) -> Target.Dependency {
    .product(name: name, package: package, condition: .when(traits: ["Operations"]))
}

let deque = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let coreMetrics = Target.Dependency.product(name: "CoreMetrics", package: "swift-metrics")
let tracing = Target.Dependency.product(name: "Tracing", package: "swift-distributed-tracing")
let lifecycle = Target.Dependency.product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let signals = Target.Dependency.product(name: "UnixSignals", package: "swift-service-lifecycle")
let metrics = Target.Dependency.product(name: "Metrics", package: "swift-metrics")
let nioCore = operations("NIOCore", "swift-nio")
let nioPosix = operations("NIOPosix", "swift-nio")
let nioSSL = operations("NIOSSL", "swift-nio-ssl")
let grpcCore = operations("GRPCCore", "grpc-swift-2")
let protobuf = operations("SwiftProtobuf", "swift-protobuf")
let argumentParser = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")

// MARK: The product. A folder imports only itself and those before it.

folder(
    "Sources/Base",
    [
        inlined("TaskModel"),
        ours("Wire", ["TaskModel"]),
        .target(name: "CPosix"),
        ours("Posix", ["TaskModel", "CPosix"]),
        .target(name: "CLibcrypto"),
        .target(name: "CLinkedLibcrypto", linkerSettings: [.linkedLibrary("crypto")]),
        .systemLibrary(name: "CSodium", providers: [.apt(["libsodium-dev"])]),
        ours("Ciphers", ["CLibcrypto", "CSodium"]),
        .target(name: "CStandalone", exclude: ["linker"]),
        ours("SettingsFile", ["Posix", "TaskModel", operations("TOMLKit", "TOMLKit")]),
        ours("MetricStore", ["TaskModel", coreMetrics]),
        ours(
            "MetricReports",
            ["MetricStore", "Wire", "TaskModel", coreMetrics]),
    ])

folder(
    "Sources/Transport",
    [
        .systemLibrary(name: "CZeroMQ", providers: [.apt(["libzmq3-dev"])]),
        ours("ZeroMQ", ["CZeroMQ", "Posix"]),
        inlined("SessionCore", ["TaskModel"]),
        ours("SessionTransport", ["SessionCore", "Wire", "TaskModel", "ZeroMQ", "Posix", "Ciphers", deque]),
        ours(
            "ChunkTransport", ["SessionTransport", "Wire", "TaskModel", "ZeroMQ", "Posix", "Ciphers", deque]),
    ])

folder(
    "Sources/Storage",
    [
        ours("ObjectCore", ["TaskModel"]),
        ours(
            "ObjectStore",
            ["ObjectCore", "ChunkTransport", "SessionTransport", "Wire", "TaskModel", "ZeroMQ", "Posix"]),
        ours("StateStore", ["Wire", "TaskModel", "Posix"]),
        ours("RedisRequirement"),
        ours(
            "RedisStore",
            ["RedisRequirement", "StateStore", "TaskModel", "Posix", logging, nioCore, nioPosix, nioSSL]),
    ])

folder(
    "Sources/Scheduler",
    [
        ours("SchedulerCore", ["TaskModel"]),
        ours("Services", ["Wire", "TaskModel", deque]),
        ours(
            "SchedulerServer",
            [
                "SchedulerCore", "ObjectCore", "StateStore", "ObjectStore", "SessionTransport", "Wire",
                "ChunkTransport", "Services", "TaskModel", "ZeroMQ", "Posix", logging, lifecycle, metrics,
            ]),
    ])

folder(
    "Sources/Worker",
    [
        ours("WorkerCore", ["TaskModel"]),
        ours(
            "WorkerServer",
            [
                "WorkerCore", "ObjectCore", "ObjectStore", "SessionTransport", "Wire", "TaskModel", "ZeroMQ",
                "Posix", logging, lifecycle, metrics,
            ]),
        ours("ExecutorRuntime", ["Wire", "TaskModel", "Posix"]),
        .target(name: "CPython"),
        ours("PythonHost", ["CPython", "CommandHost", "ExecutorRuntime", "Wire", "TaskModel", "Posix"]),
        ours("CommandHost", ["ExecutorRuntime", "Wire", "TaskModel", "Posix"]),
        ours("ExecutorProgram", ["PythonHost", "CommandHost", "ExecutorRuntime", "Posix"]),
    ])

folder(
    "Sources/Features",
    [
        ours("Broker", ["Services", "Wire", "TaskModel", deque, heap]),
        ours("CacheCore", ["TaskModel"]),
        ours("CacheWire", ["CacheCore", "Wire", "TaskModel", "Posix"]),
        ours("CacheService", ["CacheCore", "CacheWire", "Services", "Wire", "TaskModel"]),
        ours(
            "CacheServer",
            [
                "CacheCore", "CacheWire", "WorkerServer", "ObjectStore", "SessionTransport", "Wire",
                "TaskModel", "ZeroMQ", "Posix", logging,
            ]),
        ours(
            "UserMetrics",
            ["MetricReports", "MetricStore", "Services", "Wire", "TaskModel", "Posix", logging]),
    ])

folder(
    "Sources/Operations",
    [
        ours("Inspection", ["Wire", "TaskModel"]),
        ours(
            "PlainControl",
            [
                "SchedulerServer", "Inspection", "MetricStore", "Wire", "TaskModel", "Posix", logging,
                lifecycle,
            ]),
        ours("PortGuard", ["TaskModel", nioCore]),
        .target(
            name: "ControlAPI",
            dependencies: [
                operations("GRPCCore", "grpc-swift-2"),
                operations("GRPCProtobuf", "grpc-swift-protobuf"), protobuf,
            ],
            exclude: ["Protos", "Generated/protos.sha256"],
            swiftSettings: generatedSettings),
        ours(
            "ControlServer",
            [
                "ControlAPI", "SchedulerServer", "WorkerServer", "Wire", "TaskModel", "Posix", "MetricStore",
                "Inspection", "PlainControl", "PortGuard", logging, coreMetrics, lifecycle, grpcCore,
                operations("GRPCInProcessTransport", "grpc-swift-2"),
                operations("GRPCNIOTransportHTTP2TransportServices", "grpc-swift-nio-transport"),
                operations("GRPCProtobuf", "grpc-swift-protobuf"), nioCore, nioPosix,
                operations("NIOHPACK", "swift-nio-http2"),
                operations("NIOHTTP2", "swift-nio-http2"), nioSSL, protobuf,
            ]),
        ours("MonitorState", ["MetricStore", "SettingsFile", "TaskModel"]),
        ours(
            "Monitor",
            [
                "MonitorState", "MetricStore", "Inspection", "SettingsFile", "SchedulerServer",
                "SchedulerCore", "Services", "StateStore", "Wire", "TaskModel", "Posix", logging, coreMetrics,
                lifecycle, nioCore,
                operations("NIOHTTP1", "swift-nio"), nioPosix, nioSSL,
            ]),
        .target(name: "CDashboardPage"),
        .target(
            name: "Dashboard",
            dependencies: [
                "CDashboardPage", "Inspection", "PortGuard", "TaskModel", logging, lifecycle, nioCore,
                nioPosix, nioSSL,
                operations("HummingbirdCore", "hummingbird"),
                operations("HummingbirdTLS", "hummingbird"),
                operations("HTTPTypes", "swift-http-types"),
            ], exclude: ["Page"], swiftSettings: settings),
        ours("ScalingCore", ["TaskModel"]),
        ours(
            "Autoscaler",
            [
                "ScalingCore", "SchedulerServer", "SchedulerCore", "MetricStore", "Wire", "TaskModel",
                "Posix", logging, lifecycle,
            ]),
        ours("GossipCore", ["TaskModel"]),
        ours(
            "Membership",
            [
                "GossipCore", "SchedulerServer", "SessionTransport", "Inspection", "MetricStore", "Wire",
                "TaskModel", "Posix", logging, lifecycle,
                "Ciphers",
            ]),
    ])

folder(
    "Sources/Libraries",
    [
        ours("PoolCore", ["TaskModel"]),
        ours(
            "Isthmus",
            [
                "SessionTransport", "ExecutorRuntime", "Wire", "TaskModel", "ZeroMQ", "Posix", "CacheCore",
                "CacheWire", "ChunkTransport", "MetricReports", "PoolCore", "Ciphers", coreMetrics, logging,
            ]),
        ours("IsthmusRedis", ["Isthmus", "RedisStore", "TaskModel"]),
        ours("IsthmusTracing", ["Isthmus", tracing]),
        ours("GraphKernels"),
        .target(
            name: "KernelLibrary", dependencies: ["GraphKernels", "CStandalone"], swiftSettings: settings,
            linkerSettings: loadableRuntimes),
        ours("IsthmusGraph", ["Isthmus", "GraphKernels", "Posix"]),
        ours(
            "LocalCluster",
            [
                "SchedulerServer", "WorkerServer", "Broker", "CacheService", "CacheServer", "UserMetrics",
                "MetricStore", "ObjectStore", "SessionTransport", "Services", "TaskModel", "ZeroMQ", "Posix",
                argumentParser, logging, coreMetrics, lifecycle, signals,
            ]),
        ours("IsthmusLifecycle", ["Isthmus", logging, lifecycle]),
        .target(
            name: "CEmbedded",
            resources: [.copy("../../../python/src/isthmus"), .copy("../../../bridge/src/isthmus_bridge")]),
        ours(
            "IsthmusEmbedded",
            [
                "Isthmus", "IsthmusLifecycle", "LocalCluster", "ExecutorProgram", "CEmbedded", "TaskModel",
                "PlainControl", "SchedulerServer", "StateStore", "Posix", argumentParser, logging, lifecycle,
            ]),
    ])

folder(
    "Sources/Programs",
    [
        ours(
            "NodeCommands",
            [
                "LocalCluster", "SchedulerServer", "WorkerServer", "SessionTransport", "StateStore", "Wire",
                "TaskModel", "Posix", "GossipCore", "Membership", "MetricStore", "CLinkedLibcrypto",
                argumentParser, logging, coreMetrics, lifecycle,
            ]),
        standalone(
            "IsthmusCommand",
            [
                "LocalCluster", "SchedulerServer", "WorkerServer", "ControlServer", "ControlAPI",
                "SessionTransport", "ObjectStore", "StateStore", "RedisStore", "TaskModel", "ZeroMQ", "Posix",
                "Isthmus", "Wire", "GossipCore", "Membership", "Autoscaler", "ScalingCore",
                "SettingsFile", "MetricStore", "Inspection", "MonitorState", "Monitor", "Dashboard",
                "NodeCommands", "PlainControl", argumentParser, logging, coreMetrics, lifecycle, grpcCore,
                protobuf,
            ]),
        standalone("LocalCommand", ["LocalCluster", "NodeCommands", argumentParser]),
        standalone("ExecutorCommand", ["ExecutorProgram"]),
        ours(
            "Simulation",
            [
                "SchedulerServer", "SchedulerCore", "WorkerCore", "SessionCore", "SessionTransport",
                "StateStore", "ObjectCore", "ObjectStore", "Services", "Broker", "Wire", "TaskModel",
                "ZeroMQ", "WorkerServer", "ChunkTransport", "Posix",
            ]),
        standalone(
            "SimulatorCommand",
            ["Simulation", "TaskModel", "Posix", argumentParser]),
        .executableTarget(name: "DemoFunctions", dependencies: ["Isthmus"], swiftSettings: settings),
    ])

folder("Sources/Plugins", [.plugin(name: "IsthmusBindings", capability: .buildTool())])

// MARK: Tests, in the same order

folder(
    "Tests/Support",
    [
        .target(name: "TestSupport", dependencies: [logging], swiftSettings: settings),
        // Programs link TestSupport, and should not need the library of Swift Testing.
        .target(name: "TestTraits", exclude: ["usable_packages.py"], swiftSettings: settings),
        .target(
            name: "VirtualCluster", dependencies: ["SchedulerCore", "ObjectCore", "TaskModel", heap],
            swiftSettings: settings),
        .target(
            name: "VirtualCloud", dependencies: ["ScalingCore", "TaskModel"],
            swiftSettings: settings),
        .target(
            name: "VirtualGossip", dependencies: ["GossipCore", "TaskModel"],
            swiftSettings: settings),
        .executableTarget(
            name: "VirtualCache", dependencies: ["CacheCore", "TaskModel"],
            swiftSettings: settings),
        .executableTarget(
            name: "TestFunctions",
            dependencies: [
                "Isthmus", "IsthmusGraph", "IsthmusLifecycle", "TestSupport", coreMetrics, "IsthmusTracing",
                tracing,
                .product(name: "InMemoryTracing", package: "swift-distributed-tracing"),
            ], swiftSettings: settings),
        .executableTarget(
            name: "EmbeddedService",
            dependencies: [
                "IsthmusEmbedded", logging, lifecycle, signals,
            ], swiftSettings: settings, linkerSettings: staticRuntimes),
        .executableTarget(
            name: "RandomPrograms", dependencies: ["Isthmus", "IsthmusLifecycle"], swiftSettings: settings),
        // A link to the source of examples/three-engines.
        .executableTarget(
            name: "ThreeEngines", dependencies: ["IsthmusEmbedded"], swiftSettings: settings,
            linkerSettings: staticRuntimes),
        .executableTarget(
            name: "RedisPeer", dependencies: ["Isthmus", "IsthmusRedis"],
            swiftSettings: settings),
        .executableTarget(
            name: "NextRelease",
            dependencies: [
                "SchedulerServer", "StateStore", "Wire", "TaskModel", "ZeroMQ", "Posix", logging, lifecycle,
                signals,
            ], swiftSettings: settings),
    ])

folder(
    "Tests/Swift/Base",
    [
        tests(
            "WireTests", ["Wire", "TaskModel"],
            exclude: [
                "Vectors", "assign_vectors.py", "column_vectors.py", "make_vectors.py",
                "malformed_vectors.py", "service_vectors.py", "store_vectors.py", "vector_bytes.py",
            ]),
        tests("PosixTests", ["Posix"]),
        tests("CiphersTests", ["Ciphers"]),
    ])

folder(
    "Tests/Swift/Transport",
    [
        tests("ZeroMQTests", ["ZeroMQ", "Posix", "TaskModel", "TestSupport"]),
        tests(
            "SessionCoreTests", ["SessionCore", "TaskModel", "TestSupport"], exclude: ["Scenarios"],
            computes: true),
        tests(
            "SessionTransportTests", ["SessionTransport", "Wire", "TaskModel", "ZeroMQ", "Posix"],
            computes: true),
    ])

folder(
    "Tests/Swift/Storage",
    [
        tests("ObjectStoreTests", ["ObjectCore", "ObjectStore", "TaskModel"]),
        tests(
            "StateStoreTests",
            ["StateStore", "RedisStore", "TaskModel", "Posix", "TestSupport", logging]),
    ])

folder(
    "Tests/Swift/Scheduler",
    [
        tests(
            "SchedulerCoreTests", ["SchedulerCore", "TaskModel", "VirtualCluster", "TestSupport"],
            exclude: ["Scenarios"]),
        tests(
            "SchedulerServerTests",
            [
                "TestSupport", "SchedulerServer", "ObjectStore", "SessionTransport", "Wire", "TaskModel",
                "ChunkTransport", "SchedulerCore", "StateStore", "ZeroMQ", "Posix", logging, lifecycle,
                .product(name: "ServiceLifecycleTestKit", package: "swift-service-lifecycle"),
            ]),
    ])

folder(
    "Tests/Swift/Worker",
    [
        tests("WorkerCoreTests", ["WorkerCore", "TaskModel", "TestSupport"], exclude: ["Scenarios"]),
        tests(
            "WorkerServerTests",
            [
                "TestSupport", "WorkerServer", "SessionTransport", "Wire", "TaskModel", "ZeroMQ", "Posix",
                logging, lifecycle,
            ], exclude: ["Executors"]),
        tests("ExecutorRuntimeTests", ["ExecutorRuntime", "Wire", "TaskModel", "Posix", "TestSupport"]),
        tests("PythonHostTests", ["PythonHost", "ExecutorRuntime", "Posix"]),
    ])

folder(
    "Tests/Swift/Features",
    [
        tests("BrokerTests", ["Broker", "Services", "Wire", "TaskModel"]),
        tests("CacheCoreTests", ["CacheCore", "CacheWire", "TaskModel"]),
    ])

folder(
    "Tests/Swift/Operations",
    [
        tests(
            "ControlServerTests",
            [
                "ControlServer", "ControlAPI", "SchedulerServer", "MetricStore", "TaskModel", logging,
                coreMetrics, lifecycle, grpcCore, protobuf, "Wire", nioCore,
            ],
            exclude: ["Certificates"]),
        tests("MonitorStateTests", ["MonitorState", "MetricStore", "SettingsFile", "TaskModel"]),
        tests("ScalingCoreTests", ["ScalingCore", "TaskModel", "VirtualCloud"]),
        tests("GossipCoreTests", ["GossipCore", "TaskModel", "VirtualGossip"]),
    ])

folder(
    "Tests/Swift/Libraries",
    [
        tests("PoolCoreTests", ["PoolCore", "TaskModel", "TestSupport"], exclude: ["Scenarios"]),
        tests(
            "IsthmusTests",
            [
                "Isthmus", "IsthmusGraph", "TestFunctions", "TestSupport", "MetricStore", argumentParser,
                "IsthmusLifecycle", logging, coreMetrics,
            ], plugins: ["IsthmusBindings"]),
    ])

folder(
    "Tests/Swift/Programs",
    [
        tests("SimulationTests", ["Simulation"], exclude: ["trace-hashes.txt"])
    ])

// MARK: Benchmarks

folder(
    "benchmarks",
    [
        .executableTarget(
            name: "SchedulerCoreBenchmark", dependencies: ["SchedulerCore", "TaskModel", "CAllocationCount"],
            swiftSettings: settings),
        .executableTarget(
            name: "PlacementBenchmark", dependencies: ["SchedulerCore", "TaskModel", "VirtualCluster"],
            swiftSettings: settings),
        .executableTarget(
            name: "ScalingBenchmark", dependencies: ["ScalingCore", "VirtualCloud"], swiftSettings: settings),
        .executableTarget(
            name: "GossipBenchmark", dependencies: ["GossipCore", "VirtualGossip"], swiftSettings: settings),
        .executableTarget(
            name: "SwiftCallsBenchmark", dependencies: ["IsthmusLifecycle"], swiftSettings: settings),
        .executableTarget(
            name: "ServingBenchmark",
            dependencies: [
                "Isthmus", logging, lifecycle, signals, nioCore, operations("Hummingbird", "hummingbird"),
                operations("HummingbirdCore", "hummingbird"), operations("HTTPTypes", "swift-http-types"),
            ], swiftSettings: settings),
        .target(name: "CAllocationCount"),
        .executableTarget(
            name: "SchedulerServerBenchmark",
            dependencies: [
                "SchedulerServer", "SessionTransport", "Wire", "TaskModel", "ZeroMQ", "Posix", logging,
            ], swiftSettings: settings),
    ])

// MARK: Indirect dependencies

// SwiftPM compiles a module again only if a direct dependency has changed. The layout of a struct can depend
// on an indirect one, and the stale module then crashes. So each target also names its indirect dependencies.
let libraries = Dictionary(
    uniqueKeysWithValues: package.targets.filter { $0.type == .regular }.map { ($0.name, $0.dependencies) })
for target in package.targets {
    var (seen, pending) = (Set<String>(), target.dependencies[...])
    var directLeft = pending.count
    while let dependency = pending.popFirst() {
        directLeft -= 1
        guard case .byNameItem(let name, _) = dependency, seen.insert(name).inserted else { continue }
        if directLeft < 0 { target.dependencies.append(dependency) }
        pending += libraries[name] ?? []
    }
}

// MARK: Several products in one build

// `swift build` makes either one product, which leaves cores idle, or everything, which includes the plugins
// of all dependencies. So dev/build-products.sh names products and targets here, and builds `Requested`.
if let names = Context.environment["ISTHMUS_BUILD_TARGETS"]?.split(separator: " ").map(String.init) {
    package.targets.removeAll { $0.isTest && !names.contains($0.name) }
    let targets = names.filter { !$0.hasSuffix("Tests") }.flatMap { name in
        let product = package.products.first { $0.name == name }
        return (product as? Product.Executable)?.targets ?? (product as? Product.Library)?.targets ?? [name]
    }
    folder("dev", [.target(name: "Requested", dependencies: targets.map { .byName(name: $0) })])
}

// MARK: Other systems

// The manifest still has to load there, for a package that depends on Isthmus only on Linux.
#if !os(Linux)
    package.dependencies = []
    package.targets.removeAll { $0.type != .plugin }
    folder("dev", [.target(name: "UnsupportedPlatform")])
    package.products = package.products.filter { !($0 is Product.Executable) }.map {
        $0 is Product.Plugin ? $0 : .library(name: $0.name, targets: ["UnsupportedPlatform"])
    }
#endif
