// The delay between an exception and the next attempt of a task.
//
// The delay doubles with each retry up to a maximum. Part of it is random, so that tasks that failed
// together do not retry together. This is "equal jitter" (M. Brooker, Exponential Backoff And Jitter, AWS
// Architecture Blog, 2015): half of the delay, plus a random part of the other half. "Full jitter" would
// spread the retries slightly better, but could retry immediately, which is not expected by a user who asks
// for a delay of a second. The random part is a hash of task and retry, so that the same calls give the same
// actions.
//
// Only a few tasks ask for a delay, and these mostly use the same settings. Therefore the rows of the task
// table refer to a shared policy by its number. A policy is removed with its last task.

package import TaskModel

struct RetryPolicy: Hashable, BitwiseCopyable {
    var retries: UInt16
    var firstMilliseconds: UInt32
    var maxMilliseconds: UInt32

    /// - Parameter retry: the number of the retry, from 1.
    func delay(retry: UInt32, of task: TaskID) -> Interval {
        let first = Interval.milliseconds(Int64(firstMilliseconds))
        // The multiplication saturates: 32 bits of milliseconds, doubled 31 times, do not fit into 64 bits
        // of nanoseconds.
        let doublings = min(retry > 0 ? retry - 1 : 0, 31)
        let longest = min(first * (1 << Int64(doublings)), .milliseconds(Int64(maxMilliseconds)))
        let half = longest.nanoseconds / 2
        let seed = task.session.rawValue &+ mix(task.sequence &+ SplitMix64.step) &+ UInt64(retry)
        let jitter = Int64(mix(seed &+ SplitMix64.step) % UInt64(half + 1))
        return Interval(nanoseconds: longest.nanoseconds - jitter)
    }
}

extension RetryPolicy {
    /// - Parameter asked: the longest delay; 0 for the default.
    init(retries: UInt16, milliseconds: UInt32, upTo asked: UInt32) {
        let longest = UInt32(clamping: Limits.backoffMax.nanoseconds / 1_000_000)
        self.init(
            retries: retries, firstMilliseconds: milliseconds,
            maxMilliseconds: asked > 0 ? asked : max(longest, milliseconds))
    }
}

/// The same delays for those who retry the work of a task themselves.
package struct Backoff: Sendable {
    private let policy: RetryPolicy

    package init(milliseconds: UInt32, upTo longest: UInt32, afterLoadError: Bool) {
        policy =
            afterLoadError && milliseconds == 0
            ? .afterLoadErrors : RetryPolicy(retries: 0, milliseconds: milliseconds, upTo: longest)
    }

    package func delay(retry: UInt32, of task: TaskID) -> Interval { policy.delay(retry: retry, of: task) }
}

typealias PolicyRow = Row<RetryPolicies.Entry>

struct RetryPolicies: ~Copyable {
    struct Entry: BitwiseCopyable {
        var policy: RetryPolicy
        var tasks: UInt32
    }

    private var rows: [Entry] = []
    private var free: [PolicyRow] = []
    private var rowOf: [RetryPolicy: PolicyRow] = [:]

    subscript(row: PolicyRow) -> RetryPolicy { rows[row].policy }

    /// The number of policies in use.
    var count: Int { rows.count - free.count }

    /// Returns the policy for another task; none if the task is retried without delay.
    mutating func take(_ options: TaskOptions) -> PolicyRow {
        guard options.backoffMilliseconds > 0, options.retries > 0 else { return .none }
        let policy = RetryPolicy(
            retries: options.retries, milliseconds: options.backoffMilliseconds,
            upTo: options.backoffMaxMilliseconds)
        if let row = rowOf[policy] {
            rows[row].tasks += 1
            return row
        }
        let row: PolicyRow
        if let last = free.popLast() {
            row = last
            rows[row] = Entry(policy: policy, tasks: 1)
        } else {
            row = PolicyRow(rows.count)
            rows.append(Entry(policy: policy, tasks: 1))
        }
        rowOf[policy] = row
        return row
    }

    mutating func release(_ row: PolicyRow) {
        guard row != .none else { return }
        rows[row].tasks -= 1
        guard rows[row].tasks == 0 else { return }
        rowOf[rows[row].policy] = nil
        free.append(row)
    }
}
