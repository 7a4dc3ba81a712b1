// swift-tools-version:6.2
import PackageDescription

/// One set of compiler rules for every target of ours: Swift 6 with strict concurrency, strict memory
/// safety, and no warning left standing.
let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableExperimentalFeature("Lifetimes"),
    .strictMemorySafety(),
    .treatAllWarnings(as: .error),
]

/// The generated gRPC code is not ours to edit, so it gets the language mode and nothing else.
let generatedSettings: [SwiftSetting] = [.swiftLanguageMode(.v6)]

/// The executables carry the runtimes of Swift and C++ with them, so that a wheel works without a toolchain.
let staticRuntimes: [LinkerSetting] = [
    // What follows the first flag is what Foundation's static library needs and does not name by itself.
    .unsafeFlags(["-static-stdlib", "-l_FoundationCShims", "-l_FoundationCollections", "-l_FoundationICU"]),
    // ICU, which has the time zones, must be followed by the library of C++.
    .unsafeFlags(["-lstdc++"]),
    // If the executor loaded the system's libstdc++, the newer one of a conda environment would be ignored.
    .unsafeFlags(["-L", Context.packageDirectory + "/Sources/CStandalone/linker"]),
    .unsafeFlags(["-Xclang-linker", "-static-libgcc"]),
]

/// The kernels are loaded into Python and into the executor. They have their own runtimes, and neither
/// export those nor use the ones of the process.
let loadableRuntimes: [LinkerSetting] = [
    .unsafeFlags(["-static-stdlib", "-Xclang-linker", "-static-libgcc"]),
    .unsafeFlags(["-L", Context.packageDirectory + "/Sources/CStandalone/linker"]),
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
    _ name: String, _ dependencies: [Target.Dependency], exclude: [String] = [], computes: Bool = false
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies, exclude: exclude,
        swiftSettings: settings + (computes ? [] : [.unsafeFlags(["-Onone"])]))
}

let package = Package(
    name: "isthmus",
    products: [
        .library(name: "Isthmus", targets: ["Isthmus"]),
        .library(name: "IsthmusRedis", targets: ["IsthmusRedis"]),
        .library(name: "IsthmusGraph", targets: ["IsthmusGraph"]),
        .library(name: "isthmus-kernels", type: .dynamic, targets: ["KernelLibrary"]),
        .executable(name: "isthmus", targets: ["IsthmusCommand"]),
        .executable(name: "isthmus-executor", targets: ["ExecutorCommand"]),
        .executable(name: "isthmus-simulator", targets: ["SimulatorCommand"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser.git", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-collections.git", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-log.git", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics.git", from: "2.13.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle.git", from: "2.13.0"),
        .package(url: "https://github.com/grpc/grpc-swift-2.git", from: "2.4.3"),
        .package(url: "https://github.com/grpc/grpc-swift-nio-transport.git", from: "2.9.2"),
        .package(url: "https://github.com/grpc/grpc-swift-protobuf.git", from: "2.4.1"),
        .package(url: "https://github.com/apple/swift-protobuf.git", from: "1.39.0"),
        // What gRPC is built on: its transport lacks limits for a TLS handshake and for single services.
        .package(url: "https://github.com/apple/swift-nio.git", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl.git", from: "2.37.6"),
        .package(url: "https://github.com/apple/swift-nio-http2.git", from: "1.46.0"),
        .package(url: "https://github.com/apple/swift-crypto.git", from: "4.5.2"),
        .package(url: "https://github.com/hummingbird-project/hummingbird.git", from: "2.28.1", traits: []),
        .package(url: "https://github.com/apple/swift-http-types.git", from: "1.8.0", traits: []),
        .package(url: "https://github.com/LebJe/TOMLKit.git", exact: "0.6.0"),
    ],
    targets: [
        // MARK: The words
        inlined("TaskModel"),
        ours("Wire", ["TaskModel"]),

        // MARK: Deciding
        inlined("SessionCore", ["TaskModel"]),
        ours("SchedulerCore", ["TaskModel"]),
        ours("WorkerCore", ["TaskModel"]),
        ours("ObjectCore", ["TaskModel"]),
        ours("GossipCore", ["TaskModel"]),
        ours("ScalingCore", ["TaskModel"]),
        ours("CacheCore", ["TaskModel"]),

        // MARK: Serving beside the scheduler
        ours("Services", ["Wire", "TaskModel", .product(name: "DequeModule", package: "swift-collections")]),
        ours(
            "Broker",
            [
                "Services", "Wire", "TaskModel",
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "HeapModule", package: "swift-collections"),
            ]),

        ours("CacheWire", ["CacheCore", "Wire", "TaskModel", "Posix"]),
        ours("CacheService", ["CacheCore", "CacheWire", "Services", "Wire", "TaskModel"]),
        ours(
            "CacheServer",
            [
                "CacheCore", "CacheWire", "WorkerServer", "ObjectStore", "SessionTransport", "Wire",
                "TaskModel",
                "ZeroMQ", "Posix", .product(name: "Logging", package: "swift-log"),
            ]),

        ours("SettingsFile", ["Posix", "TaskModel", .product(name: "TOMLKit", package: "TOMLKit")]),

        ours(
            "Autoscaler",
            [
                "ScalingCore", "SchedulerServer", "SchedulerCore", "MetricStore", "Wire", "TaskModel",
                "Posix",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),

        // MARK: Watching
        ours("MetricStore", ["TaskModel", .product(name: "CoreMetrics", package: "swift-metrics")]),
        ours(
            "MetricReports",
            ["MetricStore", "Wire", "TaskModel", .product(name: "CoreMetrics", package: "swift-metrics")]),
        ours(
            "UserMetrics",
            [
                "MetricReports", "MetricStore", "Services", "Wire", "TaskModel", "Posix",
                .product(name: "Logging", package: "swift-log"),
            ]),
        ours("Inspection", ["TaskModel"]),
        ours("MonitorState", ["MetricStore", "SettingsFile", "TaskModel"]),
        ours(
            "Monitor",
            [
                "MonitorState", "MetricStore", "Inspection", "SettingsFile", "SchedulerServer",
                "SchedulerCore",
                "StateStore", "Wire", "TaskModel", "Posix",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "CoreMetrics", package: "swift-metrics"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),
        .target(name: "CDashboardPage"),
        .target(
            name: "Dashboard",
            dependencies: [
                "CDashboardPage", "Inspection", "TaskModel",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "HummingbirdCore", package: "hummingbird"),
                .product(name: "HummingbirdTLS", package: "hummingbird"),
                .product(name: "HTTPTypes", package: "swift-http-types"),
            ], exclude: ["Page"], swiftSettings: settings),

        // MARK: Proving
        ours(
            "Simulation",
            [
                "SchedulerServer", "SchedulerCore", "WorkerCore", "SessionCore", "SessionTransport",
                "StateStore", "ObjectCore", "ObjectStore", "Services", "Broker", "Wire", "TaskModel",
                "ZeroMQ",
            ]),
        standalone(
            "SimulatorCommand",
            [
                "Simulation", "TaskModel", "Posix",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ]),

        // MARK: Doing
        ours(
            "Membership",
            [
                "GossipCore", "SchedulerServer", "SessionTransport", "Inspection", "MetricStore", "Wire",
                "TaskModel", "Posix",
                .product(name: "Crypto", package: "swift-crypto"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),
        ours("SessionTransport", ["SessionCore", "Wire", "TaskModel", "ZeroMQ", "Posix"]),
        ours("StateStore", ["Wire", "TaskModel", "Posix"]),
        ours(
            "RedisStore",
            [
                "StateStore", "TaskModel", "Posix",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
            ]),
        ours("ObjectStore", ["ObjectCore", "SessionTransport", "Wire", "TaskModel", "ZeroMQ", "Posix"]),
        ours("ChunkCipher", ["ObjectStore", "ZeroMQ", .product(name: "Crypto", package: "swift-crypto")]),
        ours(
            "SchedulerServer",
            [
                "SchedulerCore", "ObjectCore", "StateStore", "ObjectStore", "SessionTransport", "Wire",
                "Services", "TaskModel", "ZeroMQ", "Posix",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "Metrics", package: "swift-metrics"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),
        ours(
            "WorkerServer",
            [
                "WorkerCore", "ObjectCore", "ObjectStore", "SessionTransport", "Wire", "TaskModel", "ZeroMQ",
                "Posix",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "Metrics", package: "swift-metrics"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),
        ours(
            "ControlServer",
            [
                "ControlAPI", "SchedulerServer", "WorkerServer", "Wire", "TaskModel", "Posix",
                "MetricStore", "Inspection",
                .product(name: "GRPCCore", package: "grpc-swift-2"),
                .product(name: "GRPCNIOTransportHTTP2", package: "grpc-swift-nio-transport"),
                .product(name: "GRPCProtobuf", package: "grpc-swift-protobuf"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "CoreMetrics", package: "swift-metrics"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOTLS", package: "swift-nio"),
                .product(name: "NIOHPACK", package: "swift-nio-http2"),
                .product(name: "NIOHTTP2", package: "swift-nio-http2"),
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
                .product(name: "SwiftProtobuf", package: "swift-protobuf"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),
        .target(
            name: "ControlAPI",
            dependencies: [
                .product(name: "GRPCCore", package: "grpc-swift-2"),
                .product(name: "GRPCProtobuf", package: "grpc-swift-protobuf"),
                .product(name: "SwiftProtobuf", package: "swift-protobuf"),
            ],
            exclude: ["Protos", "Generated/protos.sha256"],
            swiftSettings: generatedSettings),

        // MARK: Running tasks
        ours("ExecutorRuntime", ["Wire", "TaskModel", "Posix"]),
        ours("CommandHost", ["ExecutorRuntime", "Wire", "TaskModel", "Posix"]),
        ours(
            "PythonHost", ["CPython", "CProcessState", "ExecutorRuntime", "Wire", "TaskModel", "Posix"]),

        // MARK: Graphs
        ours("GraphKernels"),
        .target(
            name: "KernelLibrary", dependencies: ["GraphKernels", "CStandalone"], swiftSettings: settings,
            linkerSettings: loadableRuntimes),

        // MARK: What a user touches
        ours(
            "Isthmus",
            [
                "SessionTransport", "ExecutorRuntime", "Wire", "TaskModel", "ZeroMQ", "Posix",
                "CacheCore", "CacheWire",
                "MetricReports", .product(name: "CoreMetrics", package: "swift-metrics"),
                .product(name: "Logging", package: "swift-log"),
            ]),
        ours("IsthmusRedis", ["Isthmus", "RedisStore", "TaskModel"]),
        ours("IsthmusGraph", ["Isthmus", "GraphKernels"]),
        .executableTarget(name: "DemoFunctions", dependencies: ["Isthmus"], swiftSettings: settings),
        standalone(
            "IsthmusCommand",
            [
                "SchedulerServer", "WorkerServer", "ControlServer", "ControlAPI", "SessionTransport",
                "ObjectStore", "StateStore", "RedisStore", "TaskModel", "ZeroMQ", "Posix", "Isthmus", "Wire",
                "GossipCore", "Membership",
                "Autoscaler", "ScalingCore",
                "Services", "Broker", "SettingsFile", "MetricStore", "Inspection", "MonitorState", "Monitor",
                "Dashboard", "UserMetrics", "CacheService", "CacheServer", "ChunkCipher",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "CoreMetrics", package: "swift-metrics"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
                .product(name: "GRPCCore", package: "grpc-swift-2"),
                .product(name: "SwiftProtobuf", package: "swift-protobuf"),
            ]),
        standalone("ExecutorCommand", ["PythonHost", "CommandHost", "ExecutorRuntime", "Posix"]),

        // MARK: C, as it is
        ours("ZeroMQ", ["CZeroMQ", "Posix"]),
        .systemLibrary(name: "CZeroMQ", providers: [.apt(["libzmq3-dev"])]),
        ours("Posix", ["TaskModel", "CPosix"]),
        .target(name: "CPosix"),
        .target(name: "CStandalone", exclude: ["linker"]),
        .target(name: "CPython"),
        .target(name: "CProcessState"),

        // MARK: Measuring
        .executableTarget(
            name: "SchedulerCoreBenchmark", dependencies: ["SchedulerCore", "TaskModel", "CAllocationCount"],
            path: "benchmarks/SchedulerCoreBenchmark", swiftSettings: settings),
        .executableTarget(
            name: "PlacementBenchmark", dependencies: ["SchedulerCore", "TaskModel", "VirtualCluster"],
            path: "benchmarks/PlacementBenchmark", swiftSettings: settings),
        .executableTarget(
            name: "ScalingBenchmark", dependencies: ["ScalingCore", "VirtualCloud"],
            path: "benchmarks/ScalingBenchmark", swiftSettings: settings),
        .executableTarget(
            name: "GossipBenchmark", dependencies: ["GossipCore", "VirtualGossip"],
            path: "benchmarks/GossipBenchmark", swiftSettings: settings),
        .target(name: "CAllocationCount", path: "benchmarks/CAllocationCount"),
        .executableTarget(
            name: "SchedulerServerBenchmark",
            dependencies: [
                "SchedulerServer", "SessionTransport", "Wire", "TaskModel", "ZeroMQ", "Posix",
                .product(name: "Logging", package: "swift-log"),
            ],
            path: "benchmarks/SchedulerServerBenchmark", swiftSettings: settings),

        // MARK: Tests
        .target(name: "TestSupport", path: "Tests/TestSupport", swiftSettings: settings),
        .target(
            name: "VirtualCluster", dependencies: ["SchedulerCore", "ObjectCore", "TaskModel"],
            path: "Tests/VirtualCluster", swiftSettings: settings),
        .target(
            name: "VirtualCloud", dependencies: ["ScalingCore", "TaskModel"], path: "Tests/VirtualCloud",
            swiftSettings: settings),
        tests("ScalingCoreTests", ["ScalingCore", "TaskModel", "VirtualCloud"]),
        .target(
            name: "VirtualGossip", dependencies: ["GossipCore", "TaskModel"], path: "Tests/VirtualGossip",
            swiftSettings: settings),
        tests("GossipCoreTests", ["GossipCore", "TaskModel", "VirtualGossip"]),
        .executableTarget(
            name: "VirtualCache", dependencies: ["CacheCore", "TaskModel"], path: "Tests/VirtualCache",
            swiftSettings: settings),
        tests("CacheCoreTests", ["CacheCore", "CacheWire", "TaskModel"]),
        tests("PosixTests", ["Posix"]),
        tests("ZeroMQTests", ["ZeroMQ", "Posix", "TaskModel", "TestSupport"]),
        tests(
            "SessionTransportTests", ["SessionTransport", "Wire", "TaskModel", "ZeroMQ", "Posix"],
            computes: true),
        tests("SessionCoreTests", ["SessionCore", "TaskModel"], exclude: ["Scenarios"], computes: true),
        tests("ObjectStoreTests", ["ObjectCore", "ObjectStore", "TaskModel"]),
        tests("BrokerTests", ["Broker", "Services", "Wire", "TaskModel"]),
        tests("MonitorStateTests", ["MonitorState", "MetricStore", "SettingsFile", "TaskModel"]),
        tests("WorkerCoreTests", ["WorkerCore", "TaskModel"], exclude: ["Scenarios"]),
        tests(
            "WorkerServerTests",
            [
                "TestSupport", "WorkerServer", "SessionTransport", "Wire", "TaskModel", "ZeroMQ", "Posix",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ], exclude: ["Executors"]),
        tests(
            "WireTests", ["Wire", "TaskModel"],
            exclude: [
                "Vectors", "assign_vectors.py", "column_vectors.py", "make_vectors.py",
                "malformed_vectors.py", "service_vectors.py", "store_vectors.py", "vector_bytes.py",
            ]),
        tests(
            "IsthmusTests",
            [
                "Isthmus", "IsthmusGraph", "TestFunctions", "TestSupport",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ]),
        .executableTarget(
            name: "TestFunctions",
            dependencies: [
                "Isthmus", "IsthmusGraph", "TestSupport",
                .product(name: "CoreMetrics", package: "swift-metrics"),
            ],
            path: "Tests/TestFunctions", swiftSettings: settings),
        .executableTarget(
            name: "RedisPeer", dependencies: ["Isthmus", "IsthmusRedis"], path: "Tests/RedisPeer",
            swiftSettings: settings),
        .executableTarget(
            name: "NextRelease",
            dependencies: [
                "SchedulerServer", "WorkerServer", "StateStore", "Wire", "TaskModel", "ZeroMQ", "Posix",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ],
            path: "Tests/NextRelease", swiftSettings: settings),
        tests("ExecutorRuntimeTests", ["ExecutorRuntime", "Wire", "TaskModel", "Posix", "TestSupport"]),
        tests("PythonHostTests", ["PythonHost", "ExecutorRuntime", "Posix"]),
        tests("SimulationTests", ["Simulation"], exclude: ["trace-hashes.txt"]),
        tests(
            "StateStoreTests",
            [
                "StateStore", "RedisStore", "TaskModel", "Posix", "TestSupport",
                .product(name: "Logging", package: "swift-log"),
            ]),
        tests(
            "SchedulerCoreTests", ["SchedulerCore", "TaskModel", "VirtualCluster"], exclude: ["Scenarios"]),
        tests(
            "SchedulerServerTests",
            [
                "TestSupport", "SchedulerServer", "ObjectStore", "SessionTransport", "Wire", "TaskModel",
                "SchedulerCore", "StateStore", "ZeroMQ", "Posix",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "ServiceLifecycleTestKit", package: "swift-service-lifecycle"),
            ]),
        tests(
            "ControlServerTests",
            [
                "ControlServer", "ControlAPI", "SchedulerServer", "MetricStore", "TaskModel",
                .product(name: "GRPCCore", package: "grpc-swift-2"),
                .product(name: "SwiftProtobuf", package: "swift-protobuf"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "CoreMetrics", package: "swift-metrics"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ],
            exclude: ["Certificates"]),
    ]
)
