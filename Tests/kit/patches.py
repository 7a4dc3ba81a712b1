"""Finds where Python code patches a library or the interpreter, and where it uses their private names.

It reads one module at a time and infers no types. docs/internals/patches.md says what it cannot see.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import re
import textwrap
from collections import defaultdict
from collections.abc import Container, Iterator

#: Stands for the name of a patched attribute that is only known at run time.
COMPUTED = "*"

_ADAPTERS = {"CLOUDPICKLE", "DASK", "RAY"}
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
_IMPORT = re.compile(r"^ *(from \S+ )?import ", re.MULTILINE)
_SETTERS = {"setattr", "delattr", "type.__setattr__"}
_CHANGING = {"add", "append", "clear", "extend", "insert", "pop", "remove", "setdefault", "update"}

#: The public functions that install a hook, or change what a library does for all its callers.
_HOOKS = re.compile(
    r"""sys\.(addaudithook|set(trace|profile|_asyncgen_hooks|_coroutine_\w+)|monitoring\.\w+)
    | threading\.set(trace|profile)\w* | logging\.set(LogRecordFactory|LoggerClass) | copyreg\.pickle
    | atexit\.unregister | faulthandler\.(enable|register) | socket\.setdefaulttimeout | codecs\.register\w*
    | multiprocessing\.set_start_method | asyncio\.set_event_loop_policy
    | .*(register_pickle_by_value|register_parallel_backend|pickling_support\.install)
    | .*(Pickler|normalize_token)\.register""",
    re.VERBOSE,
)
#: Any program changes these, and they replace no behaviour.
_SETTINGS = re.compile(r"dask\.config|os\.environb?|sys\.(argv|dont_write_bytecode|modules|path)")

#: They begin with an underscore, but the manuals of Python and IPython describe them.
_DOCUMENTED = {
    *("_asdict", "_field_defaults", "_fields", "_make", "_replace", "_name_", "_value_", "_repr_html_"),
    *("_current_frames", "_exit", "_getframe", "_is_gil_enabled", "_thread", "_typeshed"),
    *("_enter_task", "_leave_task", "_register_task", "_unregister_task"),
}


def is_private(name: str) -> bool:
    is_ours = name.startswith("_isthmus")
    return bool(re.match("_[A-Za-z]", name)) and not is_ours and name not in _DOCUMENTED


def _is_self(node: ast.AST) -> bool:
    return isinstance(node, ast.Name) and node.id in {"self", "cls"}


def _spelled(node: ast.AST) -> str:
    """Like `ast.unparse`, which takes too long, but without arguments and keys."""
    if isinstance(node, ast.Attribute):
        return f"{_spelled(node.value)}.{node.attr}"
    if isinstance(node, ast.Call):
        return f"{_spelled(node.func)}({'self' if any(map(_is_self, node.args)) else ''})"
    return node.id if isinstance(node, ast.Name) else "?"


def _text(node: ast.AST | None) -> str | None:
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else None


class Code:
    """A module, with the Python text that it has in strings."""

    def __init__(self, source: str) -> None:
        self._nodes: dict[type, list] = defaultdict(list)
        self._read(source)
        docstrings = {node.value for node in self._all(ast.Expr)}
        for node in self._all(ast.Constant):
            if node not in docstrings and _IMPORT.search(_text(node) or ""):
                # Swift has `import` too.
                with contextlib.suppress(SyntaxError):
                    self._read(textwrap.dedent(node.value))
        self._texts = [one for one in self._all(ast.Constant) if _text(one) and one not in docstrings]
        self._functions = {node.name for node in self._all(*_FUNCTIONS)}
        self._imported = dict(self._imports())
        self._assigned = [pair for node in self._all(ast.Assign, ast.AnnAssign) for pair in _pairs(node)]
        variables = [(target.id, value) for target, value in self._assigned if isinstance(target, ast.Name)]
        self._variables = {name for name, _ in variables}
        self._foreign = (self._imported.keys() | _ADAPTERS) - self._variables
        while more := {name for name, value in variables if self._is_foreign(value)} - self._foreign:
            self._foreign |= more
        self.attributes = set(self._attributes())

    def _read(self, source: str) -> None:
        for node in ast.walk(ast.parse(source)):
            self._nodes[type(node)].append(node)

    def _all(self, *kinds: type) -> list:
        return [node for kind in kinds for node in self._nodes[kind]]

    def _imports(self) -> Iterator[tuple[str, str]]:
        """Each name that an import of a library binds, with its full name."""
        for node in self._all(ast.Import):
            for alias in (one for one in node.names if "isthmus" not in one.name):
                top = alias.name.partition(".")[0]
                yield (alias.asname, alias.name) if alias.asname else (top, top)
        for node in self._all(ast.ImportFrom):
            if not node.level and "isthmus" not in node.module:
                yield from ((one.asname or one.name, f"{node.module}.{one.name}") for one in node.names)

    def _attributes(self) -> Iterator[str]:
        """Those that its classes define."""
        for kind in self._all(ast.ClassDef):
            yield from (node.name for node in kind.body if isinstance(node, _FUNCTIONS))
            targets = [target for node in kind.body for target, _ in _pairs(node)]
            yield from (target.id for target in targets if isinstance(target, ast.Name))
        for node in self._all(ast.Attribute):
            if isinstance(node.ctx, ast.Store) and _is_self(node.value):
                yield node.attr

    def _full_name(self, node: ast.AST) -> str:
        first, dot, rest = _spelled(node).partition(".")
        return self._imported.get(first, first) + dot + rest

    def _is_foreign(self, node: ast.AST | None) -> bool:
        """Whether it is a module of a library, or is reached from one by attributes."""
        if isinstance(node, ast.Attribute):
            return self._is_foreign(node.value)
        if isinstance(node, ast.Subscript):
            # Our modules on Dask's servers have a prefix.
            is_ours = isinstance(node.slice, ast.BinOp) or "isthmus" in (_text(node.slice) or "")
            return self._full_name(node.value) == "sys.modules" and not is_ours
        if isinstance(node, ast.Call):
            called = self._full_name(node.func)
            if called in {"getattr", "vars"}:
                return bool(node.args) and self._is_foreign(node.args[0])
            imports = called.endswith(("import_module", "__import__", "sys.modules.get", ".if_imported"))
            return imports and not any("isthmus" in (_text(one) or "") for one in node.args)
        return isinstance(node, ast.Name) and node.id in self._foreign

    def _is_code(self, node: ast.AST | None) -> bool:
        """Whether it is a function or a class that is made here, or a wrapper of one."""
        if isinstance(node, ast.Call):
            called = self._full_name(node.func)
            makes_class = called == "type" and len(node.args) > 1
            return makes_class or (called.startswith("functools.") and any(map(self._is_code, node.args)))
        if isinstance(node, ast.Name):
            return node.id in self._functions and node.id not in self._variables
        return isinstance(node, ast.Lambda)

    @functools.cached_property
    def words(self) -> set[str]:
        """All names in its code and its strings, without comments and docstrings."""
        fields = ("id", "attr", "name", "arg", "module")
        texts = [getattr(node, field, None) or "" for node in self._all(*self._nodes) for field in fields]
        return set(re.findall(r"\w+", " ".join([*texts, *(node.value for node in self._texts)])))

    def patches(self, ours: Container[str]) -> set[str]:
        """The last names of what it patches. `ours` has the attributes of all our classes."""
        found = set()
        # A module that was imported late comes as such a parameter.
        untyped = {one.arg for one in self._all(ast.arg) if _spelled(one.annotation) == "Any"}
        values = dict(self._assigned)
        for node in self._all(ast.Attribute, ast.Subscript):
            if isinstance(node.ctx, ast.Load):
                continue
            if isinstance(node, ast.Subscript):
                found |= self._changed(node.value, [_text(node.slice)], [values.get(node)])
            elif self._is_foreign(node.value):
                found |= set() if _SETTINGS.fullmatch(self._full_name(node)) else {node.attr}
            elif not _is_self(node.value) and is_private(node.attr) and node.attr not in ours:
                found.add(node.attr)
            elif not _is_self(node.value) and self._is_code(values.get(node)):
                is_untyped = _spelled(node).partition(".")[0] in untyped
                is_ours = node.attr.startswith("isthmus") or (node.attr in ours and not is_untyped)
                found |= set() if is_ours else {node.attr}
        setters = _SETTERS | set(self._own_setters())
        for call in self._all(ast.Call):
            found |= self._patched_by(call, setters)
        return found

    def _own_setters(self) -> Iterator[str]:
        """The functions that pass their first two parameters to `setattr`, or change a compiled class."""
        calls = [call for call in self._all(ast.Call) if _spelled(call.func) in _SETTERS]
        calls += [node for node in self._texts if node.value == "PyType_Modified"]
        for function in self._all(*_FUNCTIONS):
            first = [one.arg for one in function.args.args[:2]]
            for node in (one for one in calls if function.lineno <= one.lineno <= function.end_lineno):
                if _text(node) or list(map(_spelled, node.args[:2])) == first:
                    yield function.name

    def _patched_by(self, call: ast.Call, setters: set[str]) -> set[str]:
        called = self._full_name(call.func)
        owner, _, method = called.rpartition(".")
        if _HOOKS.fullmatch(called):
            return {method}
        if owner in _ADAPTERS and method == "replace":
            return {_text(call.args[0]) or COMPUTED}
        if called in setters and len(call.args) > 1 and not _is_self(call.args[0]):
            is_patch = self._is_foreign(call.args[0]) or any(map(self._is_code, call.args[2:]))
            return {_text(call.args[1]) or COMPUTED} if is_patch or called not in _SETTERS else set()
        if method in _CHANGING and isinstance(call.func, ast.Attribute):
            names = [one.arg for one in call.keywords] or [_text(one) for one in call.args[:1]]
            return self._changed(call.func.value, names, [one.value for one in call.keywords])
        return set()

    def _changed(self, table: ast.AST, keys: list[str | None], values: list) -> set[str]:
        """What is patched by a change of these keys in a dict or a list."""
        name = self._full_name(table)
        if name.startswith("vars(") or name.endswith(".__dict__"):
            is_patch = self._is_foreign(table) or any(map(self._is_code, values))
            return {key or COMPUTED for key in keys} if is_patch and name != "vars(self)" else set()
        # A function of a module, such as `os.remove`, changes no table.
        is_table = "." in name and isinstance(table, (ast.Attribute, ast.Name))
        if is_table and self._is_foreign(table) and not _SETTINGS.fullmatch(name):
            return {name.rpartition(".")[2]}
        return set()

    def private_names(self, inherited: Container[str]) -> set[str]:
        """The private names that it uses and does not define. `inherited` has those of our base classes."""
        found = set()
        for node in self._all(ast.Import, ast.ImportFrom):
            base = getattr(node, "module", None) or ""
            paths = [f"{base}.{alias.name}" for alias in node.names if not getattr(node, "level", 0)]
            found.update(part for path in paths if "isthmus" not in path for part in path.split("."))
        private = [node for node in self._all(ast.Attribute) if is_private(node.attr)]
        of_self = {node.attr for node in private if _is_self(node.value) or _spelled(node.value) == "super()"}
        own = self.attributes | {name for name in of_self if name in inherited}
        for node in private:
            if _spelled(node).partition(".")[0] in self._imported or node.attr not in own:
                found.add(node.attr)
        found.update(self._overridden())
        return set(filter(is_private, found))

    def _overridden(self) -> Iterator[str]:
        """The methods that nothing here calls, in subclasses of a library's classes."""
        used = {node.attr for node in self._all(ast.Attribute) if _spelled(node.value) != "super()"}
        for kind in self._all(ast.ClassDef):
            if any(self._is_foreign(base) for base in kind.bases):
                yield from {one.name for one in kind.body if isinstance(one, _FUNCTIONS)} - used

    def private_texts(self) -> set[str]:
        """The strings that are dotted names with a private part, as for `getattr`; not those of adapters."""
        calls = [call for call in self._all(ast.Call) if _spelled(call.func) == "Adapter"]
        slots = [value for target, value in self._assigned if _spelled(target) == "__slots__"]
        skipped = {node for one in (*calls, *slots, *self._all(ast.JoinedStr)) for node in ast.walk(one)}
        texts = {node.value for node in self._texts if node not in skipped}
        return {
            text
            for text in texts - self._functions - self.attributes
            if "_" in text and re.fullmatch(r"[\w.:]+", text) and any(map(is_private, re.split("[.:]", text)))
        }


def _pairs(node: ast.AST) -> Iterator[tuple[ast.AST, ast.AST | None]]:
    """Each target of an assignment, with its value."""
    if isinstance(node, ast.AnnAssign):
        yield node.target, node.value
    elif isinstance(node, ast.Assign):
        for target in node.targets:
            if not isinstance(target, ast.Tuple):
                yield target, node.value
            elif isinstance(node.value, ast.Tuple):
                yield from zip(target.elts, node.value.elts, strict=False)
            else:
                yield from ((one, None) for one in target.elts)
