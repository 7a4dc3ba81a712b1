extension AlertRule {
    /// They apply without a file. docs/deploy/monitoring.md lists them.
    package static let builtIn: [AlertRule] = [
        AlertRule(
            name: "worker_lost", metric: "isthmus_worker_lost", condition: .init(.value, above: 0),
            summary: "Workers were lost",
            advice: "Their tasks run elsewhere. Look at their logs, memory and network, and start them again."
        ),
        AlertRule(
            name: "worker_short_of_memory", metric: "isthmus_worker_short_of_memory",
            condition: .init(.value, above: 0), duration: 5 * .second,
            summary: "Workers are paused, because they are short of memory",
            advice:
                "See `isthmus nodes --executors`. Free memory, give fewer --slots, or raise --memory-pause."),
        AlertRule(
            name: "queue_grows", metric: "isthmus_tasks_stalled", condition: .init(.increase, above: 0),
            duration: 30 * .second, summary: "More and more tasks wait while slots are idle",
            advice: "They need something that the idle workers lack. `isthmus explain TASK` says what."),
        AlertRule(
            name: "failures_rise", metric: "isthmus_function_failure_ratio",
            condition: .init(.value, above: 0.1),
            duration: 5 * .second, summary: "Many tasks of a function fail",
            advice: "`isthmus top` shows the latest failures, and `isthmus output TASK` their tracebacks."),
        AlertRule(
            name: "backend_away", metric: "isthmus_backend_away", condition: .init(.value, above: 0),
            duration: 10 * .second, summary: "A backend is away",
            advice: "Its tasks wait or run elsewhere. See `isthmus backends` and the log of its worker."),
        AlertRule(
            name: "scaling_fails", metric: "isthmus_scaling_failing", condition: .init(.value, above: 0),
            summary: "A pool of the autoscaler cannot get the workers that it needs",
            advice: "The autoscaler keeps trying. See `isthmus scaling`, the provider and the nodes' logs."),
        AlertRule(
            name: "store_nearly_full", metric: "isthmus_store_used_ratio",
            condition: .init(.value, above: 0.9),
            duration: 10 * .second, summary: "An object store is nearly full",
            advice: "Drop futures that are not needed, or raise --object-memory or --spill-max."),
        AlertRule(
            name: "disk_nearly_full", metric: "isthmus_disk_used_ratio", condition: .init(.value, above: 0.9),
            duration: 10 * .second, severity: .critical, summary: "A disk is nearly full",
            advice: "Free space on the disk of --state or --spill."),
        AlertRule(
            name: "state_store_slow", metric: "isthmus_state_delay_seconds",
            condition: .init(.value, above: 1),
            duration: 15 * .second, summary: "The state store is slow",
            advice: "Submissions and results wait for it. Look at the load of its disk, or of Redis."),
        AlertRule(
            name: "state_store_large", metric: "isthmus_state_bytes", condition: .init(.value, above: 1e10),
            duration: .minute, summary: "The state has grown large",
            advice: "A restart has to read it all. `isthmus results` and `isthmus queues` show what it keeps."
        ),
        AlertRule(
            name: "no_leader", metric: "isthmus_leader_missing", condition: .init(.value, above: 0),
            duration: 5 * .second, severity: .critical, summary: "This scheduler knows of no leader",
            advice: "It cannot use the state store. `isthmus status` says why."),
        AlertRule(
            name: "dead_letters", metric: "isthmus_queue_messages", labels: ["state": "dead"],
            condition: .init(.value, above: 0), summary: "A queue has dead letters",
            advice: "Look at them with `isthmus queues NAME.dead --peek 10`, then refill or purge them."),
        AlertRule(
            name: "failed_jobs", metric: "isthmus_jobs", labels: ["state": "failed"],
            condition: .init(.value, above: 0), summary: "A function has failed jobs",
            advice: "Look at them with `isthmus jobs --by-error`, then retry or delete them."),
        AlertRule(
            name: "broker_nearly_full", metric: "isthmus_broker_used_ratio",
            condition: .init(.value, above: 0.8),
            summary: "Jobs, queues and the other services have nearly filled --broker-memory",
            advice:
                "When it is full, finished jobs are dropped, the failed ones last. See `isthmus jobs` and "
                + "`isthmus queues`, or raise the limit."),
        AlertRule(
            name: "cache_lost", metric: "isthmus_cache_lost_shards_total",
            condition: .init(.increase, above: 0),
            summary: "A cache has lost entries with all their replicas",
            advice: "Their keys are misses now. Give it more replicas, or drain workers before they stop."),
    ]
}
