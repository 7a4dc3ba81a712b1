// swift-tools-version:6.2
import PackageDescription

let package = Package(
    name: "three-engines",
    dependencies: [.package(name: "isthmus", path: "../..", traits: [])],
    targets: [
        .executableTarget(
            name: "ThreeEngines", dependencies: [.product(name: "IsthmusEmbedded", package: "isthmus")])
    ]
)
