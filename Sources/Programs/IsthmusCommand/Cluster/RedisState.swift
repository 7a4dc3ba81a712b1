internal import ArgumentParser
internal import LocalCluster
internal import Logging
internal import NodeCommands
internal import Posix
internal import RedisStore
internal import StateStore
internal import TaskModel

/// Adds `--state redis://HOST:PORT`, which needs NIO and is therefore not part of the quick build.
extension StateOptions {
    func validateRedis() throws { if isURL { _ = try redis(holder: "") } }

    /// Makes the store, when it is called on the scheduler's thread.
    func opener() throws -> @Sendable () throws -> any CommitStore {
        guard isURL else { return localOpener }
        let settings = try redis(holder: "\(hostName()):\(processID())")
        return { RedisStateStore(settings, logger: Logger(label: "redis")) }
    }

    private func redis(holder: String) throws -> RedisSettings {
        do throws(RedisSettingsError) {
            return try RedisSettings(
                url: state ?? "", password: ClusterPlaces.environment(Self.passwordVariable),
                lease: leaderLease ?? Limits.leaderLease, holder: holder)
        } catch {
            throw ValidationError("--state: \(error)")
        }
    }
}
