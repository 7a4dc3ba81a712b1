"""The part of `rows.py` about queues, topics, coordination and the cache."""

from row import Row

SERVICE_ROWS: dict[str, list[Row]] = {
    "Context and traces": [
        Row("hooks", "", "TaskHook*; Arrival*", "Python has them in the module isthmus.hooks"),
    ],
    "Queues and topics": [
        Row(
            "a queue",
            "Client.queue; Queue; Queue.name; Queue(*_max)",
            "Client.queue; MessageQueue; MessageQueue.name",
        ),
        Row("its settings", "Client.queue(max_*)", "Client.queue(max*)"),
        Row(
            "on Redis",
            "Client.queue(broker); Client.topic(broker)",
            "Client.queue(broker); Client.topic(broker)",
            "Swift has it in the library IsthmusRedis",
        ),
        Row(
            "form of the messages",
            "Client.queue(codec); Client.topic(codec); Queue(codec); Topic(codec)",
            "Client.queue(of); Client.topic(of)",
            "Swift writes only neutral values",
        ),
        Row("putting", "Queue.put*", "MessageQueue.put*; MessageQueue.WhenFull*"),
        Row("confirmation of a change", "Confirmation*", "ServiceConfirmation*"),
        Row("taking one message", "Queue.get*", "MessageQueue.get*"),
        Row("consuming", "Queue.consume*; Consumer*", "MessageQueue.consume*; QueueConsumer"),
        Row("a message", "Message; Message.*; Queue.ack", "QueueMessage*; MessageQueue.ack"),
        Row(
            "a task for each message",
            "Queue.serve*; Queue.unserve",
            "MessageQueue.serve*; MessageQueue.unserve",
        ),
        Row(
            "dead letters",
            "Queue.dead_letters; Queue.refill",
            "MessageQueue.deadLetters; MessageQueue.refill",
        ),
        Row(
            "looking at a queue",
            "Queue.peek*; Queue.status; QueueStatus*",
            "MessageQueue.peek*; MessageQueue.status; QueueStatus*",
        ),
        Row("pausing it", "Queue.pause; Queue.resume", "MessageQueue.pause; MessageQueue.resume"),
        Row("emptying it", "Queue.purge; Queue.delete", "MessageQueue.purge; MessageQueue.delete"),
        Row("a topic", "Client.topic; Topic; Topic.name", "Client.topic; MessageTopic; MessageTopic.name"),
        Row("publishing", "Topic.publish*", "MessageTopic.publish*"),
        Row(
            "subscribing",
            "Topic.subscribe*; Subscription*",
            "MessageTopic.subscribe*; MessageTopic.WhenSlow*; TopicSubscription*",
        ),
    ],
    "Coordination and schedules": [
        Row(
            "lock and semaphore",
            "Client.lock*; Client.semaphore*; Lock*",
            "Client.lock; Client.semaphore*; ClusterLock*",
        ),
        Row("holding one", "Held*", "HeldLock*"),
        Row("event", "Client.event; Event*", "Client.event; ClusterEvent*"),
        Row("counter", "Client.counter; Counter*", "Client.counter; ClusterCounter*"),
        Row(
            "schedule",
            "Client.schedule; Client.schedule(*); Client.get_schedule; Client.unschedule; "
            "Schedule; Schedule.*",
            "Client.schedule; Client.schedule(*); Client.getSchedule; Client.unschedule; ClusterSchedule*",
        ),
        Row("listing schedules", "Client.schedules; ScheduleStatus*", "Client.schedules; ScheduleStatus*"),
    ],
    "Jobs": [
        Row(
            "a job with a delay, a time, a key, a rate or a limit",
            "Client.enqueue*; Rate*; Limit; Limit.*",
            "Client.enqueue*; JobOptions*",
        ),
        Row("snoozing a job", "Snooze*", "Snooze*"),
        Row(
            "status, result and cancelling by id",
            "Client.job; Job; Job.*; UnknownJob",
            "Client.job; ClusterJob*",
        ),
        Row("listing jobs", "Client.jobs*; JobStatus*", "Client.jobs*; JobStatus*"),
        Row(
            "finding, retrying, deleting, updating and pausing jobs",
            "Client.find_jobs*; JobSelection*; JobChanges*; JobDetails*",
            "Client.findJobs*; JobSelection*; JobChanges*; JobDetails*",
        ),
        Row(
            "steps of a job",
            "step*; Step; Step.*; sleep*; StepStatus*; StepMismatch*",
            "Steps*; Step; Step.*; StepStatus*",
        ),
        Row("progress of a job", "report_progress*", "TaskContext.reportProgress*"),
    ],
    "The cache": [
        Row(
            "a cache",
            "Client.cache; Client.cache(*); Cache; Cache.name; Cache.consistency; Cache.destroy",
            "Client.cache; Client.cache(*); ClusterCache; ClusterCache.name; ClusterCache.destroy; "
            "CacheConsistency*; CacheReplicas*",
        ),
        Row(
            "reading",
            "Cache.get; Cache.get(*); Cache.get_async*; Cache.get_many*; Cache.keys*",
            "ClusterCache.get; ClusterCache.contains; ClusterCache.count; ClusterCache.keys*",
        ),
        Row(
            "writing",
            "Cache.put*; Cache.delete*; Cache.clear*",
            "ClusterCache.put*; ClusterCache.delete; ClusterCache.clear",
        ),
        Row("the time to live", "Cache.ttl*; Cache.touch*", "ClusterCache.ttl; ClusterCache.touch*"),
        Row(
            "changing in one step",
            "Cache.compare_and_set*; Cache.increment*; Cache.get_or_compute*",
            "ClusterCache.compareAndSet*; ClusterCache.increment*; ClusterCache.getOrCompute*",
        ),
    ],
}
