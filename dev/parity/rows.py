"""Corresponding public names of both clients, and the reasons why some exist in only one of them.

Each public name of both clients must be in one row. If one side of a row is empty, the row must give a
reason. A name that ends in `*` stands for all names with this prefix.
"""

from __future__ import annotations

from row import Row
from service_rows import SERVICE_ROWS
from typed_rows import TYPED_ROWS

_TYPED = "In Swift, the caller specifies the type of a value"
_CONCURRENT = "From Python's `concurrent.futures`; Swift has `await`, task groups and streams"
_DASK = "Dask is a Python library; Swift graphs consist of `TaskNode` objects"
_INTEGRATION = "An integration of Python libraries"

ROWS: dict[str, list[Row]] = {
    "Making a client": [
        Row("starting a cluster", "Client", "Client; Client.makeEmbedded"),
        Row(
            "all settings as one value",
            "",
            "Client.Configuration*; Client(configuration)",
            "Python: a dictionary of keyword arguments",
        ),
        Row("joining a cluster", "Client.address", "Client.address; Client(connecting)"),
        Row("slots", "Client(slots); Client(max_workers)", "Client.makeEmbedded(slots)"),
        Row("modules imported once", "Client(preload)", "Client.Configuration.Cluster.preload"),
        Row("local workers on demand", "Client(autoscale)", "Client.makeEmbedded(autoscale)"),
        Row("workers on Ray or Dask", "Client(on)", "Client.makeEmbedded(on)"),
        Row("key file", "Client(keys)", "Client(keys)"),
        Row("interpreter of the tasks", "Client(python)", "Client.makeEmbedded(python)"),
        Row(
            "executable with Swift functions",
            "Client(swift)",
            "Client.makeEmbedded(swiftExecutable); Client.thisExecutable; TaskRegistry.serveIfExecutor",
        ),
        Row(
            "whether it accepts tasks",
            "Client.is_open",
            "",
            "Swift: `submit` throws an error with the reason",
        ),
        Row("other engines", "Client(backends)", "Client.makeEmbedded(backends)"),
        Row(
            "initializer",
            "Client(initializer); Client(initargs)",
            "Client(initializer); Client.makeEmbedded(initializer); TaskInitializer*",
        ),
        Row(
            "code and environment for the workers",
            "Client(py_modules); Client(working_dir); Client(env)",
            "Client(pythonModules); Client(workingDirectory); Client(environment); "
            "Client.makeEmbedded(pythonModules); Client.makeEmbedded(workingDirectory); "
            "Client.makeEmbedded(environment)",
        ),
        Row(
            "packages for the workers",
            "Client(packages); Client(project)",
            "Client(packages); Client(project); Client.makeEmbedded(packages); Client.makeEmbedded(project)",
        ),
        Row(
            "new executors",
            "Client.restart_executors; Client(max_tasks_per_child)",
            "Client.restartExecutors; Client(maxTasksPerChild); Client.makeEmbedded(maxTasksPerChild)",
        ),
        Row(
            "new executors in the whole cluster",
            "Client.restart_all_executors; Client.restart_all_executors_async; RestartReport*",
            "Client.restartAllExecutors; RestartReport*",
        ),
        Row(
            "the workers",
            "Client.nodes; Client.nodes_async; Client.expects_nodes; Client.expects_nodes_async; NodeInfo*",
            "Client.nodes; Client.expectsNodes; NodeInfo*",
        ),
        Row("the room on a worker", "NodeInfo.capacity*", "", _INTEGRATION),
        Row("name in listings", "Client.name", "Client.name; Client.makeEmbedded(name)"),
        Row(
            "what tasks survive",
            "Client.durability",
            "Client.durability; Client.makeEmbedded(durability); Client.Durability*",
        ),
        Row("a state folder", "Client(state)", "Client.makeEmbedded(state)"),
        Row(
            "limit of the wait for jobs at the end",
            "Client(shutdown_grace)",
            "Client.Configuration.Cluster.shutdownGrace",
        ),
        Row("waiting until tasks are accepted", "Client.flush; Client.flush(timeout)", "Client.flush"),
        Row(
            "batches",
            "Client.detached; Client.detached(name); Client.attach*; Client.batches; Client.forget; Batch*; "
            "UnknownBatch",
            "Client.detached; Client.detached(name); Client.attach*; Client.batches; Client.forget; Batch*",
        ),
        Row(
            "discarding the results of a batch",
            "Client.detached(discard_results)",
            "Client.detached(discardResults)",
        ),
        Row(
            "dashboard",
            "Client(dashboard); Client.dashboard_url",
            "Client.makeEmbedded(dashboard); Client.dashboardURL",
        ),
        Row("control socket", "Client.control", "Client.control"),
        Row(
            "time limit for reconnecting to a scheduler",
            "Client(reconnect_timeout)",
            "Client(reconnectTimeout); Client.makeEmbedded(reconnectTimeout)",
        ),
        Row(
            "outliving a lost session",
            "Client(renew_session)",
            "Client(renewSession); Client.makeEmbedded(renewSession)",
        ),
        Row(
            "time until a silent client is considered lost",
            "Client(lease)",
            "Client(lease); Client.makeEmbedded(lease)",
        ),
        Row(
            "logger of the client and its tasks",
            "",
            "Client(logger); Client.makeEmbedded(logger)",
            "Python: the client uses the logger `isthmus`, and a task's records are in `Future.output`",
        ),
        Row(
            "path of the `isthmus` executable",
            "",
            "Client.makeEmbedded(binary)",
            "The Python package includes it; both clients read `ISTHMUS_BINARY`",
        ),
        Row(
            "the current client",
            "get_client; current",
            "Client.current; Client.run; withClient; TaskContext.client",
            "Python: that of the innermost `with`, or the only open one; in a task, a client of its cluster",
        ),
        Row("the client of a library", "choose_client*; Client.client", "", _INTEGRATION),
    ],
    "Submitting": [
        Row("one call", "Client.submit", "Client.submit; Client.submit(keywords)"),
        Row("a value for many calls", "Client.put; TaskView.put", "Client.put; TaskView.put"),
        Row(
            "without blocking",
            "*_async*",
            "",
            "Swift's calls are asynchronous",
        ),
        Row(
            "type of the value", "", "Client.submit(as); Client.map(as); TaskNode(as); TaskView*(as)", _TYPED
        ),
        Row("many calls", "Client.map", "Client.map; Client.map(over); RemoteValues"),
        Row("elements per task", "Client.map(chunksize)", "Client.map(chunkSize)"),
        Row("elements read ahead", "Client.map(buffersize)", "Client.map(bufferSize)"),
        Row(
            "time limit for a whole map",
            "Client.map(timeout); TaskView.map(timeout)",
            "",
            "Swift: cancel the task that reads the results",
        ),
        Row("options for one call", "", "Client.submit(options); Client.map(options)", "Python: use a view"),
        Row(
            "a view with options",
            "Client.options; TaskView; TaskView.client",
            "Client.options; TaskView; TaskView.client",
        ),
        Row("a view of a view", "TaskView.options", "TaskView.options"),
        Row(
            "submitting with a view",
            "TaskView.submit; TaskView.map; TaskView.map(chunksize); TaskView.map(buffersize)",
            "TaskView.submit; TaskView.submit(keywords); TaskView.map; TaskView.map(over); "
            "TaskView.map(chunkSize); TaskView.map(bufferSize)",
        ),
        Row(
            "a function by import path or source text",
            "",
            "TaskFunction; TaskFunction.python*",
            "Python passes the callable itself",
        ),
        Row("a registered Swift function", "swift; SwiftFunction*", "TaskFunction.swift"),
        Row("a program", "command*; Command; Command.*", "TaskFunction.command*"),
        Row(
            "the files that a task or a driver has written",
            "fetch_files",
            "",
            "Swift submits the function `isthmus_bridge.drivers.written:contents`",
        ),
        Row("the value of a program", "CommandResult*", "CommandResult*"),
        Row(
            "an argument that is sent once with its classes",
            "Client.put_argument; Client.put_argument_async; "
            "TaskView.put_argument; TaskView.put_argument_async",
            "",
            "Swift sends no classes",
        ),
        Row("options of a function", "task*; TaskFunction*", "", "Swift has no decorators; use a view"),
        Row("a task as part of an argument", "", "RemoteTask.argument; TaskArgument", _TYPED),
    ],
    "Graphs": [
        Row("a call that is submitted later", "Node", "TaskNode; TaskNode(keywords); TaskNode.argument"),
        Row("options of a node", "", "TaskNode(options)", "Python: the options of `@task`"),
        Row("submitting a graph", "Client.compute; TaskView.compute", "Client.compute; TaskView.compute"),
        Row("Dask's default scheduler", "Client.as_dask_default; TaskView.as_dask_default", "", _DASK),
        Row(
            "keeping a collection of Dask in the cluster",
            "Client.persist; Client.persist(optimize_graph); TaskView.persist; "
            "TaskView.persist(optimize_graph)",
            "",
            _DASK,
        ),
        Row(
            "submitting with the current client", "Node.compute", "", "Swift: `Client.current?.compute(node)`"
        ),
        Row(
            "graphs as dicts, and Dask",
            "Client.get; Client.get(callbacks); Client.dask_get; Client.asynchronous; TaskView.get; "
            "TaskView.get(callbacks); TaskView.dask_get; dask_get",
            "",
            _DASK,
        ),
    ],
    "Machine learning": [
        Row("joblib, Optuna, batch inference and pipelines", "ml", "", _INTEGRATION),
        Row(
            "gangs",
            "Client.gang; Client.gang(size); Client.gang(restarts); Client.gang(start_timeout); "
            "TaskView.gang; TaskView.gang(size); TaskView.gang(restarts); TaskView.gang(start_timeout)",
            "",
            _INTEGRATION,
        ),
    ],
    "Values and outcomes": [
        Row("handle of a task", "Future", "RemoteTask"),
        Row("value", "Future.result", "RemoteTask.value"),
        Row("error", "Future.exception", "TaskOutcome.error"),
        Row(
            "forwarding the output of tasks",
            "Client(forward_output); show_output",
            "Client(forwardOutput); Client.makeEmbedded(forwardOutput)",
        ),
        Row(
            "progress bars",
            "progress*; Client.map(progress); TaskView.map(progress)",
            "",
            "They use the Python library tqdm; Swift has no standard library for them",
        ),
        Row(
            "waiting with a timeout",
            "Future.result(timeout); Future.exception(timeout)",
            "",
            "Swift: a task group, or `TaskOptions.timeout`",
        ),
        Row("whether it has ended", "Future.done", "RemoteTask.isDone"),
        Row("how it ended", "Future.outcome; Outcome; Outcome.status", "RemoteTask.outcome; TaskOutcome*"),
        Row("attempt, worker, times, details", "Outcome.*", "", "Swift: properties of `TaskOutcome`"),
        Row("output", "Future.output; output; Output*", "RemoteTask.output; TaskOutput*"),
        Row("id for `isthmus explain`", "Future.task_id; Future.sequence", "RemoteTask.id"),
        Row("call stack of a running task", "Future.stack", "RemoteTask.stack"),
        Row(
            "running a failed call in the own process",
            "Future.replay; CannotReplay",
            "",
            "A Swift program has no Python in its own process",
        ),
        Row(
            "cancelling",
            "Future.cancel; Future.cancel(running)",
            "RemoteTask.cancel; RemoteTask.cancel(running)",
        ),
        Row(
            "cancelling everything",
            "Client.cancel_all; Client.cancel_all(running)",
            "Client.cancelAll; Client.cancelAll(running)",
        ),
        Row(
            "other members of a future",
            "Future.add_done_callback; Future.cancelled; Future.running; Future.set_*; Future.has_failed; "
            "Future.sequence_in; Future(function); Future(arguments)",
            "",
            _CONCURRENT,
        ),
        Row(
            "waiting for several tasks",
            "wait; wait(timeout); wait(return_when); as_completed; as_completed(timeout)",
            "",
            _CONCURRENT,
        ),
        Row("the values of several tasks", "Client.gather*", "", "Swift has `await` and task groups"),
        Row("stores of large values", "Client.memory; StoreMemory*", "Client.memory; StoreMemory*"),
        Row("values of any type", "", "DynamicValue*; NoValue", _TYPED),
        Row("arrays", "", "NDArray*", "Python uses NumPy"),
        Row("data frames", "", "DataFrame*", "Python uses pandas, Polars or Arrow"),
        Row("dates", "", "CalendarDate*", "Python has `datetime.date`"),
    ],
    "Options": [
        Row("timeout", "options(timeout)", "TaskOptions; TaskOptions.timeout"),
        Row("deadline", "options(deadline)", "TaskOptions.deadline"),
        Row("grace", "options(grace)", "TaskOptions.grace"),
        Row(
            "retries",
            "options(retries)",
            "TaskOptions.retries; TaskOptions.Retries; TaskOptions.Retries.count",
        ),
        Row("exceptions that allow a retry", "options(retry_on)", "TaskOptions.Retries.only"),
        Row(
            "delay between attempts",
            "options(backoff); options(backoff_max)",
            "TaskOptions.Retries.backoff; TaskOptions.Retries.maxBackoff",
        ),
        Row("tasks that must not run twice", "options(idempotent)", "TaskOptions.isIdempotent"),
        Row("copies of a large value", "options(replicas)", "TaskOptions.replicas"),
        Row(
            "cached results",
            "options(cache); options(cache_ttl); options(cache_refresh); "
            "Client.clear_cached; TaskView.clear_cached",
            "TaskFunction.cached*; Client.clearCached*",
            "A Swift client caches Swift functions only",
        ),
        Row("priority", "options(priority)", "TaskOptions.priority"),
        Row("resources", "options(resources)", "TaskOptions.resources; TaskOptions.Resources*"),
        Row(
            "placement",
            "options(affinity); options(anti_affinity); options(spread); options(backend); options(kind); "
            "options(fallback); options(backend_options); options(drives)",
            "TaskOptions.placement; TaskOptions.Placement*",
        ),
        Row("name in listings", "options(name)", "TaskOptions.name"),
        Row("codec of the value", "options(result)", "TaskOptions.result; TaskOptions.ResultCodec*"),
        Row("mode", "options(mode)", "TaskOptions.mode; TaskOptions.Mode*"),
        Row("many in one executor", "options(concurrency)", "TaskOptions.concurrency"),
    ],
    "Actors": [
        Row(
            "handles of Python objects, and bindings",
            "",
            "Client.python; Client.makeInterpreter*; PythonInterpreter*; PythonObject*; PythonFunction*; "
            "Py; Py.*; Py(*; DefaultStringInterpolation.*; String(describing); "
            "PythonLiteral*; PythonKeywords*; PythonStarred*; PythonCoroutineTaker*; PythonCoroutineTaking*; "
            "PythonSlice*; PythonBinding*; Omittable; Optional.pythonDefault",
            "Swift only: a Python program has the objects themselves",
        ),
        Row(
            "making one",
            "Client.actor; Client.actor(*; TaskView.actor; TaskView.actor(*",
            "Client.actor; Client.actor(*; ActorOptions*",
        ),
        Row(
            "calling and ending it",
            "Actor; Actor.*; ActorMethod; ActorMethod.options",
            "RemoteActor; RemoteActor.call*; RemoteActor.close; RemoteActor.hash*; RemoteActor.id; "
            "RemoteActor.kill; RemoteActor.status; RemoteActor.type; RemoteActor.using",
        ),
        Row(
            "its class",
            "",
            "ActorRegistration; ActorRegistration.method*; ActorRegistration.checkpoint*",
            "In Python, any class does",
        ),
        Row(
            "pools, and many calls",
            "Client.actor_pool*; TaskView.actor_pool*; ActorPool*; ActorMethod.map*",
            "Client.actorPool*; ActorPool*",
            "`anyActor` is for Swift's bindings. Those of Python take the pool itself",
        ),
        Row("batching, and a bound on a pool's queue", "Serving*; batched", "ServingOptions*"),
        Row("the status of a pool", "ActorPool.status; PoolStatus*", "ActorPool.status; PoolStatus*"),
        Row("a full pool", "PoolFull", "IsthmusError.poolFull"),
        Row(
            "calls that pass waiting ones", "UNORDERED", "ActorOptions.keepsOrder", "Python: `ordered=False`"
        ),
        Row(
            "finding and listing them",
            "Client.get_actor; TaskView.get_actor; Client.actors; TaskView.actors; ActorStatus*",
            "Client.findActor; Client.actors; ActorStatus*",
        ),
        Row(
            "their errors",
            "ActorEnded; ActorExists; UnknownActor",
            "",
            "Swift: cases of `IsthmusError`, and nil from `findActor`",
        ),
    ],
    "Streams": [
        Row("starting a stream", "Client.stream; TaskView.stream", "Client.stream*; TaskView.stream*"),
        Row("reading and stopping it", "Stream*", "RemoteStream*"),
        Row(
            "yielding items",
            "",
            "TaskRegistry.registerStream*; ActorRegistration.stream*",
            "In Python, any generator does",
        ),
        Row("a stream of an actor", "ActorMethod.stream", "RemoteActor.stream*"),
    ],
    **SERVICE_ROWS,
    **TYPED_ROWS,
    "Inside a task": [
        Row("GPUs", "get_devices", "TaskContext.currentDevices; TaskContext.devices"),
        Row(
            "the running task",
            "get_task; RunningTask*",
            "TaskContext; TaskContext.current; TaskContext.task; TaskContext.attempt",
        ),
        Row("registering functions", "", "TaskRegistry*", "Python functions need no registration"),
    ],
    "Metrics": [
        Row(
            "counters, gauges, histograms and timers",
            "metrics",
            "ClusterMetrics*",
            "Swift uses the instruments of swift-metrics, which take no buckets",
        ),
    ],
    "Ending": [
        Row(
            "after all tasks have ended",
            "Client.shutdown; Client.shutdown(cancel_futures)",
            "Client.shutdown*",
        ),
        Row("without waiting", "Client.shutdown(wait)", "", "Swift: call it in a separate `Task`"),
        Row("immediately", "Client.close", "Client.close"),
    ],
    "Errors": [
        Row("all errors", "IsthmusError", "IsthmusError"),
        Row("the kind of an error", "", "IsthmusError.code; IsthmusError.Code*", "Python: its class"),
        Row(
            "exception of a Python function",
            "RemoteError*",
            "IsthmusError.python; PythonException*",
            "Python raises the original exception if possible",
        ),
        Row("error of a Swift function", "", "IsthmusError.swift; SwiftFailure*", "Python: `RemoteError`"),
        Row(
            "a program has failed",
            "CommandFailed*",
            "IsthmusError.commandFailed; IsthmusError.commandFailure; CommandFailed*",
        ),
        Row("failed task, attempt and worker", "", "TaskFailure*", "Python: `Future.outcome`"),
        Row("timeout", "TaskTimeout", "IsthmusError.timedOut"),
        Row("deadline exceeded", "DeadlineExceeded", "IsthmusError.deadlineExceeded"),
        Row("task cancelled", "CancelledError; TaskCancelled", "IsthmusError.cancelled"),
        Row("task lost", "TaskLost", "IsthmusError.lost"),
        Row("worker lost", "WorkerLost", "IsthmusError.workerLost"),
        Row("large value lost", "ValueLost", "IsthmusError.valueLost"),
        Row("executor crashed", "ExecutorCrashed", "IsthmusError.executorCrashed; IsthmusError.memoryLimit"),
        Row("initializer failed", "InitializerFailed", "IsthmusError.initializerFailed"),
        Row("dependency failed", "DependencyFailed", "IsthmusError.dependencyFailed"),
        Row("task refused", "TaskRefused", "IsthmusError.refused"),
        Row("limit exceeded", "LimitExceeded*", "IsthmusError.limit"),
        Row(
            "value cannot be serialized",
            "NotSerializable",
            "IsthmusError.argumentNotEncodable; IsthmusError.resultNotDecodable; NDArrayError",
        ),
        Row(
            "function, arguments or result cannot be loaded",
            "TaskNotLoadable; TaskModuleNotFound; ResultNotLoadable",
            "",
            "Swift: `python` or `swift` with the class of the exception, or `resultNotDecodable`",
        ),
        Row(
            "invalid function or option",
            "",
            "IsthmusError.invalidFunction; IsthmusError.invalidOptions",
            "Python: `TypeError`, `ValueError`",
        ),
        Row("no connection", "ClusterError", "IsthmusError.connection"),
        Row("session lost", "SessionLost*", "IsthmusError.sessionLost"),
        Row(
            "whether the task may have run",
            "",
            "IsthmusError.mayHaveRun",
            "Python: `SessionLost.may_have_run`; after other errors, a task may have run",
        ),
        Row(
            "client closed",
            "",
            "IsthmusError.closed",
            "Python: `RuntimeError`, as in the standard library",
        ),
        Row("session refused", "SessionRefused*; VersionMismatch", "IsthmusError.sessionRefused"),
        Row(
            "a service has refused a request",
            "ServiceError*; QueueFull*; MessageTooLarge*; NotHeld*; CacheUnavailable*",
            "ServiceError*",
            "In Swift, `code` tells them apart",
        ),
        Row("client used after a fork", "ForkedClientError", "", "Swift programs do not fork"),
    ],
}
