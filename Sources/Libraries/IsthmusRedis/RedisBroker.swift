import Isthmus
import RedisStore
import TaskModel

/// The URL of a Redis broker. No error or text made here contains its password.
struct RedisBroker: StreamBroker, CustomReflectable {
    let identity: String
    let settings: RedisSettings
    private(set) var lease = Limits.streamLease
    private(set) var reconnectTimeout = Limits.streamReconnectTimeout

    private static let malformed = ServiceError(
        .invalid,
        "the broker's URL is not valid; write redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]"
            + "[?lease=SECONDS&reconnect_timeout=SECONDS&allow_loss=yes], or rediss:// for TLS, with percent "
            + "escapes for special characters in the password")

    init(url: String) throws(ServiceError) {
        identity = url
        let parts = url.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        var (location, password, kept) = (String(parts[0]), String?.none, [Substring]())
        if let match = parts[0].wholeMatch(of: #/(rediss?://)([^:/]*):([^/]*)@([^@]*)/#) {
            location = "\(match.1)\(match.2)\(match.2.isEmpty ? "" : "@")\(match.4)"
            guard let unescaped = try? RedisSettings.unescaped(match.3) else { throw Self.malformed }
            password = unescaped
        }
        for option in parts.count > 1 ? parts[1].split(separator: "&") : [] {
            if option.hasPrefix("lease=") {
                lease = try Self.seconds(option, atLeast: Limits.streamLeaseSecondsMin)
            } else if option.hasPrefix("reconnect_timeout=") {
                reconnectTimeout = try Self.seconds(option, atLeast: 0)
            } else if option.hasPrefix("ca=") || option.hasPrefix("allow_loss=") {
                kept.append(option)
            } else {
                throw Self.malformed
            }
        }
        let rest = location + "?" + kept.joined(separator: "&")
        // Its errors explain the URL of `--state`, and its lease is that of a leader.
        guard let read = try? RedisSettings(url: rest, password: password, lease: .seconds(1), holder: "")
        else {
            throw Self.malformed
        }
        settings = read
    }

    private static func seconds(_ option: Substring, atLeast least: Double) throws(ServiceError) -> Duration {
        let name = option.prefix { $0 != "=" }
        guard let seconds = Double(option.dropFirst(name.count + 1)),
            (least...Limits.streamSecondsMax).contains(seconds)
        else {
            throw ServiceError(
                .invalid, "\(name)= in the broker's URL takes \(least) to \(Limits.streamSecondsMax) seconds")
        }
        return .seconds(seconds)
    }

    var description: String { "Redis at " + settings.description.prefix { $0 != "?" } }

    var customMirror: Mirror { Mirror(self, children: []) }

    func connect(_ kind: StreamKind) -> any StreamConnection { RedisConnection(self, kind) }
}

extension Limits {
    /// The defaults and bounds of `lease=` and `reconnect_timeout=`; Python's `limits.py` says why.
    static let streamLease = Duration.seconds(10)
    static let streamLeaseSecondsMin = 0.1
    static let streamReconnectTimeout = Duration.seconds(60)
    static let streamSecondsMax = 1_800.0
    /// The longest silence while a reply is due. After it, a new connection is tried.
    static let streamReplyTimeout = Interval.seconds(10)
    /// How long one blocking read waits. Well below the time for a reply.
    static let streamWatchMilliseconds = 1_000
}
