// swift-tools-version:6.2
import PackageDescription

let package = Package(
    name: "order-service",
    dependencies: [
        .package(name: "isthmus", path: "../..", traits: []),
        .package(url: "https://github.com/hummingbird-project/hummingbird.git", from: "2.28.1", traits: []),
    ],
    targets: [
        .executableTarget(
            name: "OrderService",
            dependencies: [
                .product(name: "IsthmusEmbedded", package: "isthmus"),
                .product(name: "Hummingbird", package: "hummingbird"),
            ],
            plugins: [.plugin(name: "IsthmusBindings", package: "isthmus")])
    ]
)
