// swift-tools-version:6.2
import PackageDescription

let package = Package(
    name: "swift-functions",
    platforms: [.macOS(.v15)],
    dependencies: [
        .package(name: "isthmus", path: "../..", traits: [])
    ],
    targets: [
        .executableTarget(name: "Functions", dependencies: [.product(name: "Isthmus", package: "isthmus")]),
        .executableTarget(name: "Program", dependencies: [.product(name: "Isthmus", package: "isthmus")]),
    ]
)
