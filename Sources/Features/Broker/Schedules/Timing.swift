import Services
import TaskModel

/// When a schedule has its ticks.
struct Timing {
    private enum Rule {
        case interval(Microseconds)
        case cron(Cron, Zone)
    }

    /// As they were given. An interval has an empty expression, and an expression the interval 0.
    let expression: String
    let zone: String
    let interval: Microseconds
    private let rule: Rule
    /// Why the zone cannot be read here. A stored schedule then pauses, so that the state still opens.
    private(set) var zoneFailure: ServiceFailure?

    init(expression: String, zone: String, interval: Microseconds) throws(ServiceFailure) {
        (self.expression, self.zone, self.interval) = (expression, zone, interval)
        var known = Zone.utc
        do throws(ServiceFailure) {
            known = try ZoneData().zone(named: String(zone.prefix(Limits.cronBytesMax)))
        } catch {
            zoneFailure = error
        }
        guard interval == 0 else {
            rule = .interval(interval)
            return
        }
        guard expression.utf8.count <= Limits.cronBytesMax else {
            throw ServiceFailure(.invalid, "a cron expression has at most \(Limits.cronBytesMax) bytes")
        }
        do throws(CronError) {
            rule = .cron(try CronParser.parse(expression), known)
        } catch {
            throw ServiceFailure(
                .invalid, "the cron expression \(expression.debugDescription) is wrong \(error)")
        }
    }

    func hasSameTicks(as other: Timing) -> Bool {
        guard case .cron(let own, _) = rule, case .cron(let theirs, _) = other.rule else {
            return interval == other.interval
        }
        return own == theirs && zone == other.zone
    }

    /// If the clock is set back by more than this, ticks begin anew. Otherwise the next one waits.
    var setbackMax: Microseconds { interval == 0 ? Limits.cronSetbackMax : Limits.tickLatenessMax }

    /// The tick that follows a tick or a start; `.max` if there is none.
    func tick(after time: Microseconds) -> Microseconds {
        switch rule {
        case .interval(let length): time + length
        case .cron(let cron, let zone):
            cron.next(after: time / 1_000_000, in: zone).map { $0 * 1_000_000 } ?? .max
        }
    }

    /// The time of a tick that may have been planned with other zone data.
    func corrected(_ next: Microseconds, plannedAt: Microseconds) -> Microseconds {
        guard interval == 0, zoneFailure == nil, next < .max, tick(after: next - 1) != next else {
            return next
        }
        return tick(after: max(min(plannedAt, next), next - Limits.cronSetbackMax))
    }

    /// Passes over the ticks from `first` on that are before `end`, except for the last few. The work is
    /// bounded even if that is decades, so those of a cron expression are only counted up to a limit.
    func skip(from first: Microseconds, to end: Microseconds, keeping kept: Int) -> (
        count: Int64, next: Microseconds
    ) {
        guard first < end else { return (0, first) }
        guard interval == 0 else {
            let count = max(0, (end - first - 1) / interval + 1 - Int64(kept))
            return (count, first + count * interval)
        }
        var (start, span, last) = (end, Microseconds(60_000_000), [Microseconds]())
        while last.count < kept, start > first {
            (start, span) = (max(first, end - span), span * 2)
            last = Array(ticks(from: start == first ? first : tick(after: start), before: end))
        }
        let next = last.suffix(kept).first ?? tick(after: end - 1)
        return (Int64(Array(ticks(from: first, before: next).prefix(Limits.countedTicksMax)).count), next)
    }

    private func ticks(from first: Microseconds, before end: Microseconds) -> some Sequence<Microseconds> {
        sequence(first: first, next: tick(after:)).lazy.prefix { $0 < end }
    }
}

extension Limits {
    /// Each tick is an entry of the store and a task. A loop in a task serves better for anything faster.
    static let scheduleIntervalMin: Microseconds = 10_000
    /// Enough to list every value of every field.
    static let cronBytesMax = 1_000
    /// A tick that is later than this is *missed*. A failover or a restart takes less.
    static let tickLatenessMax: Microseconds = 60_000_000
    /// The missed ticks that `all` makes up for: six weeks of an hourly schedule.
    static let missedTicksMax = 1_000
    /// Finding so many ticks of a cron expression takes milliseconds of the scheduler's loop.
    static let countedTicksMax = 10_000
    /// Like cron(8), this takes a larger change of the clock for the correction of a wrong time.
    static let cronSetbackMax: Microseconds = 3 * 3_600_000_000
    /// The unfinished runs of a schedule, so that one which is too fast for its workers fills no memory.
    static let overlappingRunsMax = 1_000
}
