"""The layers of the Python client and the bridge, and access to their private attributes."""

from __future__ import annotations

import ast
import graphlib
from importlib.util import resolve_name
from pathlib import Path

import pytest

PACKAGE = Path(__file__).resolve().parents[2] / "python" / "src" / "isthmus"
BRIDGE = Path(__file__).resolve().parents[2] / "bridge" / "src" / "isthmus_bridge"

#: All modules from the lowest layer up. A module may only import earlier ones, even for type checkers.
LAYERS = {
    "basics": "errors _limits _locks _interrupts _import_guard _source_lines _folder _backend_check "
    "_hyperlink",
    "protocol": "_protocol.wire_fields _protocol.wire _protocol.small_submit _protocol.attempt_records "
    "_protocol.transfer_records _protocol.service_records _protocol.session _wire_fields",
    "values": "_segments _pickling.packing _pickling.conditions _pickling.captured _pickling.diagnosis "
    "_pickling.function_cache _command_outcomes _outcomes _requirements options _function_names",
    "commands": "_command",
    "transport": "_transport.keys _transport.channel _transport.memory _transport.zmtp _transport.unix "
    "_transport.pieces _transport.tcp _transport.search _transport.addresses",
    "tasks": "_ledger future",
    "link": "_link.outbox _link.authkey _link.unfetched _link.output _link.fallbacks _link.lost_values "
    "_link.transfers _link.receiving _link.state _link.single _link.losses _link.outage "
    "_link.history _link.ending _link.joining _link.link",
    "engine": "_engine.waker _engine.waiting _engine.lead _engine.subtasks _engine.inner "
    "_engine.blocking _engine.hosts _engine.cancelling _engine.closing_room _engine.engine",
    "submitter": "_current _running_task _signatures.argument_types _task _submitter _put _questions "
    "_memory _batches",
    "many calls": "_map.element_errors _map.pace _map.source _map.room _map.sender _map.feed "
    "_graph.dask_graph _graph.dask_callbacks _graph.dask_shuffle _graph.nodes _graph.constants "
    "_graph.parts _graph.run",
    "messages": "_services.confirmation _services.codec _services.message",
    "services": "_services.call _services.calls _services.steps _services.handle _services.sending "
    "_services.deliveries _services.consumer _services.jobs _services.queues _services.topics "
    "_services.locks _services.counters _services.schedules _metric_outlet metrics",
    "streams": "_streams.limits _streams.protocol _streams.waiting _streams.items _streams.writer "
    "_streams.producer _streams.reader _streams.stream _stream_methods",
    "actors": "_actors.limits _actors.about _actors.service _actors.store _actors.target _actors.mapping "
    "_actors.handle _actors.pool _actors.listing _actors.creation _actor_methods",
    "cache": "_cache.units _cache.values _cache.line _cache.waiting _cache.memory _cache.link _cache.cache",
    "services on Redis": "_redis_broker.address _redis_broker.values _redis_broker.connection "
    "_redis_broker.caller _redis_broker.watcher _redis_broker.answer _redis_broker.requests "
    "_redis_broker.sender _redis_broker.receiver _redis_broker.lane _redis_broker.port _redis_broker.reading "
    "_redis_broker.queues _redis_broker.topics _service_methods",
    "cached tasks": "_cached_tasks.answers _cached_tasks.calls",
    "gangs": "ml._output ml._capacity ml._crews ml._gangs.limits ml._gangs.network ml._gangs.torch_store "
    "ml._gangs.rank ml._gangs.member ml._gangs.gathering ml._gangs.attempt ml._gangs.gang _gang_methods",
    "collections": "_netcdf _collection_methods",
    "client": "_completion _signatures.async_calls _signatures.calls _progress _view _embedded "
    "_client_arguments _code.limits _code.files _code.shipment _code.stale _code.nested _code.methods "
    "_client_session _process_events client _current_client __main__",
    "graph kernels": "graph._data graph._kernels.library graph._kernels.building graph._kernels.paths "
    "graph._kernels.centrality graph._kernels.cohesion graph._kernels.blocks "
    "graph._kernels.communities graph._kernels.hypergraphs graph._kernels.layout",
    "graphs": "graph._clients graph._ids graph._results graph._checks graph._summary graph._tasks.limits "
    "graph._tasks.progress graph._tasks.work graph._tasks.stored graph._tasks.algorithms graph._nodes "
    "graph.graph",
    "networkx": "graph._networkx.edges graph._networkx.conversion graph._networkx.converted "
    "graph._networkx.backend",
    "graph files": "graph._files.limits graph._files.numbering graph._files.assembly graph._files.columns "
    "graph._files.typed graph._files.frames graph._files.errors graph._files.sources graph._files.layout "
    "graph._files.sample graph._files.words graph._files.headers graph._files.tables graph._files.parquet "
    "graph._files.formats graph._files.cells graph._files.metis graph._files.pieces graph._files.plans "
    "graph._files.loading graph._files.reading",
    "streamed graphs": "graph._streamed.limits graph._streamed.steps graph._streamed.sorting "
    "graph._streamed.graph graph._streamed.scanning",
    "hypergraphs": "graph._hypergraphs.limits graph._hypergraphs.data graph._hypergraphs.hif "
    "graph._hypergraphs.tables graph._hypergraphs.files graph._hypergraphs.work graph._hypergraphs.stored "
    "graph.hypergraph",
    "graph command": "graph._command.arguments graph._command.output graph._command.analysis "
    "graph._command.main graph.__main__",
    "pictures": "viz._limits viz._times viz._colors viz._layers viz._styles viz._arrays viz._grids "
    "viz._shading viz._legend viz._counting viz._tables viz._parquet viz._pieces viz._sources",
    "maps": "viz._tiles.limits viz._tiles.world viz._tiles.tasks viz._tiles.chunks viz._tiles.sorting "
    "viz._tiles.index viz._tiles.painting viz._tiles.marks viz._tiles.pyramid viz._tiles.files "
    "viz._tiles.server viz._tiles.exporting",
    "scenes": "viz.scene viz._scenes viz._node_values viz._edges viz._graphs",
    "backend workers": "_backend_worker.clients _backend_worker.link _backend_worker.attempts "
    "_backend_worker.channel backend_worker",
    "joblib and Optuna": "ml._views ml._joblib.limits ml._joblib.arguments ml._joblib.batch "
    "ml._joblib.dispatch ml._joblib.backend ml._joblib.registration ml._joblib.scope "
    "ml._optuna.messages ml._optuna.remote ml._optuna.switchboard ml._optuna.driver",
    "pipelines": "ml._pipelines.limits ml._pipelines.steps ml._pipelines.stamps ml._pipelines.tasks "
    "ml._pipelines.submitting ml._pipelines.records ml._pipelines.table ml._pipelines.picture "
    "ml._pipelines.run ml._pipelines.driver ml._pipelines.pipeline",
    "batch inference": "ml._batches",
}
ORDER = [module for modules in LAYERS.values() for module in modules.split()]


def source(module: str) -> Path:
    return PACKAGE / (module.replace(".", "/") + ".py")


def parsed(module: str) -> ast.Module:
    return ast.parse(source(module).read_text())


def imports(module: str) -> set[str]:
    """All modules of the package that this module imports."""
    found = set()
    folders = module.split(".")[:-1]
    for node in ast.walk(parsed(module)):
        if isinstance(node, ast.ImportFrom) and node.level:
            base = folders[: len(folders) - node.level + 1] + (node.module or "").split(".")
            name = ".".join(filter(None, base))
            names = {f"{name}.{alias.name}".lstrip(".") for alias in node.names}
            found |= {one for one in names if one in ORDER} or {name}
    return found


def private_names(tree: ast.Module) -> set[str]:
    """Private attributes that the classes of this module define."""
    found: set[str] = set()
    for kind in (node for node in ast.walk(tree) if isinstance(node, ast.ClassDef)):
        for node in ast.walk(kind):
            if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
                found.add(node.name)
            elif isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
                found.add(node.target.id)
            elif isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and is_own(node):
                found.add(node.attr)
    # The standard library's locks have this one, and so does the client's wrapper of them.
    found.discard("_at_fork_reinit")
    return {name for name in found if name.startswith("_") and not name.endswith("__")}


def is_own(node: ast.Attribute) -> bool:
    return isinstance(node.value, ast.Name) and node.value.id in {"self", "cls"}


TREES = {
    path: ast.parse(path.read_text()) for root in (PACKAGE, BRIDGE) for path in sorted(root.rglob("*.py"))
}
PRIVATE = {path: private_names(tree) for path, tree in TREES.items()}
PRIVATE_OF_PACKAGE = {
    root: {name for path in TREES if path.is_relative_to(root) for name in PRIVATE[path]}
    for root in (PACKAGE, BRIDGE)
}
#: Attributes of objects of Dask, pandas and asyncio that have the same names as some of the bridge.
OF_LIBRARIES = {"future._state", "client._run", "template._values", "asyncio.Handle._run"}


def test_each_module_is_in_a_layer() -> None:
    modules = {
        ".".join(path.relative_to(PACKAGE).with_suffix("").parts)
        for path in PACKAGE.rglob("*.py")
        if path.name != "__init__.py"
    }
    assert modules == set(ORDER)


@pytest.mark.parametrize("module", ORDER)
def test_a_module_imports_only_earlier_ones(module: str) -> None:
    later = imports(module) - set(ORDER[: ORDER.index(module)])
    assert not later


def test_the_bridge_has_no_import_circles() -> None:
    """Imports inside functions and for type checkers count too."""
    modules = {
        ".".join(path.relative_to(BRIDGE.parent).with_suffix("").parts).removesuffix(".__init__"): path
        for path in TREES
        if path.is_relative_to(BRIDGE)
    }
    graph: dict[str, set[str]] = {module: set() for module in modules}
    for module, path in modules.items():
        package = ".".join(path.relative_to(BRIDGE.parent).parts[:-1])
        for node in ast.walk(TREES[path]):
            if isinstance(node, ast.Import):
                graph[module] |= {alias.name for alias in node.names}
            elif isinstance(node, ast.ImportFrom):
                base = resolve_name("." * node.level + (node.module or ""), package)
                names = (f"{base}.{alias.name}" for alias in node.names)
                graph[module] |= {name if name in modules else base for name in names}
    assert "isthmus_bridge.pickles.marks" in graph["isthmus_bridge.namespaces"]
    # Raises `CycleError` with the modules of a circle.
    graphlib.TopologicalSorter(graph).prepare()


@pytest.mark.parametrize("path", TREES, ids=lambda path: str(path).rpartition("/src/")[2])
def test_private_attributes_are_used_only_by_their_module(path: Path) -> None:
    root = PACKAGE if path.is_relative_to(PACKAGE) else BRIDGE
    foreign = PRIVATE_OF_PACKAGE[root] - PRIVATE[path]
    touched = [
        f"line {node.lineno}: {ast.unparse(node)}"
        for node in ast.walk(TREES[path])
        if isinstance(node, ast.Attribute) and node.attr in foreign and not is_own(node)
        if not (root == BRIDGE and ast.unparse(node) in OF_LIBRARIES)
        if ast.unparse(node) != "self.parallel._lock"  # of joblib
    ]
    assert not touched
