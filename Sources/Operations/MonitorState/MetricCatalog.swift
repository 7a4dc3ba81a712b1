package import MetricStore

/// The system's own metrics. Rules are checked against it, and Prometheus gets its texts.
/// docs/reference/metrics.md lists the same names.
package enum MetricCatalog {
    package struct Entry: Sendable {
        package let name: String
        package let kind: MetricKind
        package let labels: [String]
        package let help: String
    }

    package static let prefix = "isthmus_"

    package static let entries = Dictionary(
        uniqueKeysWithValues: [tasks, scheduler, workers, backends, stores, queues, caches, gossip, scaling]
            .joined()
            .map {
                ($0.name, $0)
            })

    private static func entry(
        _ kind: MetricKind, _ name: String, _ help: String, by labels: String...
    ) -> Entry {
        Entry(
            name: prefix + name, kind: kind, labels: labels, help: help)
    }

    private static let tasks: [Entry] = [
        entry(.counter, "tasks_submitted_total", "Tasks accepted."),
        entry(.counter, "tasks_duplicate_total", "Repeated submissions, which have no effect."),
        entry(.counter, "tasks_finished_total", "Tasks ended.", by: "status"),
        entry(.counter, "attempts_assigned_total", "Attempts sent to workers."),
        entry(.counter, "outcomes_stale_total", "Outcomes of attempts that were not current."),
        entry(.gauge, "tasks_unfinished", "Tasks that have not ended."),
        entry(.gauge, "tasks", "Unfinished tasks in each state.", by: "state"),
        entry(.gauge, "tasks_stalled", "Ready tasks while a slot is idle."),
        entry(.counter, "function_tasks_total", "Tasks of a function that ended.", by: "function", "result"),
        entry(
            .gauge, "function_tasks_unfinished", "Tasks of a function that have not ended.", by: "function"),
        entry(.gauge, "function_failure_ratio", "Share of tasks that failed in a minute.", by: "function"),
        entry(.histogram, "task_wait_seconds", "From submission to the last attempt.", by: "function"),
        entry(.histogram, "task_run_seconds", "Run time of the last attempt.", by: "function"),
    ]

    private static let scaling: [Entry] = [
        entry(.gauge, "scaling_wanted_workers", "Workers that the autoscaler wants.", by: "pool"),
        entry(.gauge, "scaling_nodes", "Nodes of the autoscaler.", by: "pool", "state"),
        entry(.gauge, "scaling_demand_nodes", "Nodes that the present tasks need.", by: "pool"),
        entry(.gauge, "scaling_forecast_nodes", "The predicted load, one start time ahead.", by: "pool"),
        entry(.counter, "scaling_spent_total", "Money spent on nodes.", by: "pool"),
        entry(.counter, "scaling_failures_total", "Nodes that did not come or died young.", by: "pool"),
        entry(.gauge, "scaling_failing", "1 while failures leave a pool too small.", by: "pool", "cause"),
    ]

    private static let scheduler: [Entry] = [
        entry(.gauge, "leader", "1 if this scheduler leads."),
        entry(.gauge, "leader_missing", "1 if this scheduler cannot lead and knows of no leader."),
        entry(.gauge, "epoch", "The epoch of this leader; 0 for a standby."),
        entry(.gauge, "clients", "Connected clients."),
        entry(.gauge, "scheduler_resident_bytes", "Memory of the scheduler's process."),
        entry(.gauge, "scheduler_payload_bytes", "Arguments and outcomes that the scheduler holds."),
        entry(.gauge, "output_bytes_kept", "Output of ended tasks that can still be shown."),
        entry(.gauge, "state_bytes", "Size of the journal, or of the state in Redis."),
        entry(.histogram, "state_commit_seconds", "Time until a commit is stored."),
        entry(.gauge, "state_delay_seconds", "The longest wait of a commit in the last 10 seconds."),
        entry(.counter, "frames_received_total", "Data frames received."),
        entry(.counter, "frames_sent_total", "Data frames sent."),
        entry(.counter, "malformed_total", "Messages that could not be decoded."),
        entry(.counter, "sessions_refused_total", "Sessions that were refused."),
        entry(.counter, "keys_refused_total", "TCP connections refused because of a key."),
        entry(.gauge, "alerts_firing", "Series for which a rule fires.", by: "rule", "severity"),
        entry(.counter, "alert_deliveries_failed_total", "Messages that a receiver did not get."),
        entry(.counter, "user_metrics_limited_total", "Users' updates dropped or merged.", by: "reason"),
        entry(.counter, "monitor_attempts_missed_total", "Attempts that the monitor was too slow to count."),
    ]

    private static let workers: [Entry] = [
        entry(.gauge, "workers", "Connected workers."),
        entry(.counter, "workers_lost_total", "Workers that ended without leaving in order."),
        entry(.gauge, "slots", "Slots of the workers that take tasks."),
        entry(.gauge, "slots_busy", "Slots that have a task."),
        entry(.gauge, "worker_lost", "Workers of a name lost in five minutes, and not back.", by: "worker"),
        entry(.gauge, "worker_slots", "Slots of a worker.", by: "worker"),
        entry(.gauge, "worker_slots_busy", "Slots of a worker that have a task.", by: "worker"),
        entry(.gauge, "worker_resident_bytes", "Memory of a worker and its executors.", by: "worker"),
        entry(.gauge, "worker_cpu_ratio", "Busy share of the cpus of a machine or container.", by: "worker"),
        entry(
            .gauge, "worker_memory_ratio", "Used share of a machine's or container's memory.", by: "worker"),
        entry(.gauge, "worker_load", "Load average of a worker's machine.", by: "worker"),
        entry(
            .gauge, "worker_short_of_memory", "1 while a worker is paused for lack of memory.", by: "worker"),
        entry(.gauge, "worker_received_bytes_per_second", "Network traffic to a machine.", by: "worker"),
        entry(.gauge, "worker_sent_bytes_per_second", "Network traffic from a machine.", by: "worker"),
        entry(.gauge, "worker_executor_cpus", "Cpus that the executors of a worker use.", by: "worker"),
        entry(
            .gauge, "worker_executor_peak_bytes", "The highest peak of an executor's memory.", by: "worker"),
        entry(.gauge, "disk_used_ratio", "Share in use of the disk for spilling or the journal.", by: "node"),
        entry(.counter, "worker_attempts_finished_total", "Attempts of this process's worker."),
        entry(.counter, "worker_executors_lost_total", "Executors lost by this process."),
        entry(.histogram, "worker_executor_start_seconds", "Time to start an executor."),
    ]

    private static let backends: [Entry] = [
        entry(.gauge, "backend_workers", "Connected workers of a backend.", by: "backend"),
        entry(.gauge, "backend_slots", "Slots of a backend.", by: "backend"),
        entry(.gauge, "backend_running", "Tasks that a backend runs.", by: "backend"),
        entry(.gauge, "backend_state", "0 ready, 1 recovering, 2 paused after failures.", by: "backend"),
        entry(.gauge, "backend_away", "1 while an engine takes no tasks.", by: "backend"),
        entry(.counter, "backend_tasks_total", "Tasks that ended on a backend.", by: "backend"),
        entry(.counter, "backend_failures_total", "Failures of the backend itself.", by: "backend"),
        entry(.gauge, "backend_overhead_seconds", "Time that a backend adds to each task.", by: "backend"),
    ]

    private static let stores: [Entry] = [
        entry(.gauge, "store_memory_bytes", "Memory that an object store uses.", by: "node"),
        entry(.gauge, "store_spilled_bytes", "What an object store has on its disk.", by: "node"),
        entry(.gauge, "store_used_ratio", "Share in use of a store's memory and disk.", by: "node"),
        entry(.counter, "store_received_bytes_total", "Received from other stores.", by: "node"),
        entry(.counter, "client_sealed_bytes_total", "Moved for clients through the chunk port."),
        entry(.counter, "dependency_bytes_sent_total", "Values sent to workers for dependent tasks."),
        entry(.counter, "dependency_bytes_saved_total", "Values not sent, because the worker held them."),
        entry(.counter, "values_lost_total", "Large values whose last copy was lost."),
        entry(.counter, "values_recomputed_total", "Tasks that ran again for a missing value."),
    ]

    private static let gossip: [Entry] = [
        entry(.gauge, "members", "Members in each state, as this scheduler sees them.", by: "state"),
        entry(.gauge, "gossip_slowness", "1 if this scheduler hears the others in time; up to 8."),
        entry(.counter, "gossip_probes_total", "Probes of other members.", by: "result"),
        entry(.counter, "gossip_refutations_total", "Suspicions of this scheduler that it refuted."),
        entry(.counter, "gossip_exchanges_total", "Tables that it pulled from other members."),
        entry(.counter, "gossip_packets_total", "Packets of gossip.", by: "direction"),
        entry(.counter, "gossip_bytes_total", "Size of the packets of gossip.", by: "direction"),
        entry(.counter, "gossip_dropped_total", "Packets that were not accepted.", by: "reason"),
    ]

    private static let caches: [Entry] = [
        entry(.gauge, "cache_entries", "Entries of a cache.", by: "cache"),
        entry(.gauge, "cache_bytes", "Size of one copy of the entries of a cache.", by: "cache"),
        entry(.counter, "cache_hits_total", "Reads that found their key.", by: "cache"),
        entry(.counter, "cache_misses_total", "Reads that did not find their key.", by: "cache"),
        entry(.counter, "cache_evictions_total", "Entries that were evicted to make room.", by: "cache"),
        entry(
            .gauge, "cache_degraded_shards", "Shards with fewer replicas than the workers allow.", by: "cache"
        ),
        entry(.counter, "cache_lost_shards_total", "Shards that have lost all their replicas.", by: "cache"),
    ]

    private static let queues: [Entry] = [
        entry(.gauge, "queue_messages", "Messages of a queue in each state.", by: "queue", "state"),
        entry(.gauge, "queue_bytes", "Size of the messages of a queue.", by: "queue"),
        entry(.gauge, "queue_consumers", "Consumers of a queue.", by: "queue"),
        entry(.gauge, "queue_paused", "1 while a queue is paused.", by: "queue"),
        entry(.gauge, "jobs", "Jobs of a function in each state.", by: "function", "state"),
        entry(.gauge, "jobs_paused", "1 while the jobs of a function are paused.", by: "function"),
        entry(.counter, "jobs_dropped_total", "Finished jobs dropped for lack of room.", by: "state"),
        entry(.gauge, "schedule_running", "Unfinished runs of a schedule.", by: "schedule"),
        entry(.gauge, "schedule_paused", "1 while a schedule is paused.", by: "schedule"),
        entry(.counter, "schedule_runs_total", "Runs that a schedule has started.", by: "schedule"),
        entry(.counter, "schedule_failures_total", "Runs of a schedule that have failed.", by: "schedule"),
        entry(.counter, "schedule_skipped_total", "Ticks of a schedule without a run.", by: "schedule"),
        entry(.gauge, "broker_bytes", "What jobs, queues and the other services keep."),
        entry(.gauge, "broker_max_bytes", "The limit of that, --broker-memory."),
        entry(.gauge, "broker_used_ratio", "Share in use of --broker-memory."),
        entry(.gauge, "broker_finished_job_bytes", "What finished jobs take of --broker-memory."),
    ]
}
