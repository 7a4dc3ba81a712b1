// Appended to copies of Package.swift and subset.swift, to make the manifest of the quick build.

// The programs stay even if they are not requested. Otherwise SwiftPM would delete the checkouts of their
// packages, and compile those again later.
keepOnly(Set(["Requested", "LocalCommand", "TestFunctions"] + package.targets.filter(\.isTest).map(\.name)))

// The demo's own functions read the whole standard library three times.
for target in package.targets where target.name == "DemoFunctions" {
    target.swiftSettings?.append(.unsafeFlags(["-O"]))
}

// The build writes no index, which saves time, but SwiftPM looks for the tests of XCTest in one.
if let store = Context.environment["ISTHMUS_INDEX_STORE"] {
    for target in package.targets where target.isTest {
        target.swiftSettings?.append(
            .unsafeFlags(["-index-store-path", store, "-index-ignore-system-modules"]))
    }
}
