"""The parameters of one Swift function, and the arguments that it passes on."""

from __future__ import annotations

import re
from collections import abc
from inspect import Parameter

from isthmus_bridge.bindings.to_swift import defaults, mappings, spelling
from isthmus_bridge.bindings.to_swift.catalog import ALWAYS, UNLESS_NIL, Slot, note_on, omittable
from isthmus_bridge.bindings.to_swift.reading import members
from isthmus_bridge.bindings.to_swift.reading.annotations import Variable, variables_in, within
from isthmus_bridge.bindings.to_swift.reading.callables import Input, Overload
from isthmus_bridge.bindings.to_swift.spelling import listed, quoted
from isthmus_bridge.bindings.to_swift.writing import crossing
from isthmus_bridge.bindings.to_swift.writing.crossing import ANYTHING, PLAIN, Crossing, Way
from isthmus_bridge.bindings.to_swift.writing.orders import GENERIC_KEY, KEY, Order, ordered_mapping
from isthmus_bridge.bindings.to_swift.writing.registry import Registry, needs_building
from isthmus_bridge.values.hints import records
from isthmus_bridge.values.hints.forms import ANY, UNION, Hint


class Call:
    """A loose one takes a member in place of a required union, and a handle in place of a closure.

    One with an order takes `KeyValuePairs` in place of a dictionary, or of a union that has one.
    """

    def __init__(
        self,
        registry: Registry,
        overload: Overload,
        context: str,
        known: list[Variable],
        *,
        is_loose: bool = False,
        order: Order | None = None,
    ) -> None:
        self.order, self.is_ordered = order or Order(), order is not None
        self.registry, self.overload, self.context, self.is_loose = registry, overload, context, is_loose
        self.names = spelling.Names()
        self._generics = self.order.generics
        self.slots: list[tuple[str, Slot]] = []
        self.arguments: list[str] = []
        self.problems: list[str] = []
        self.has_foreign = self.may_have_gaps = False
        self.has_only_values = True
        """Whether a task could take the arguments."""
        names = self.names.members(one.name for one in overload.inputs)
        for one in overload.inputs:
            takes_any = one.name in self.order.keys and ANY in within(ordered_mapping(one))
            way = Crossing(registry, f"{context}_{one.name}", is_loose=is_loose or takes_any)
            self._add(one, names[one.name], way)
            self.note(f"parameter {one.name}", way, one.hint)
        hints = [*(one.hint for one in overload.inputs), overload.result]
        self._variables = [registry.variable_name(one) for one in variables_in(*hints) if one not in known]
        self._keys = list(map(registry.variable_name, crossing.keys_in(*hints)))

    def note(self, place: str, way: Crossing, hint: Hint | None) -> None:
        """Takes over what is not typed."""
        self.problems += [f"{place}: {one}" for one in dict.fromkeys(way.problems if hint else ["no hint"])]
        self.has_foreign |= way.has_foreign

    @property
    def parameters(self) -> list[str]:
        """Their declarations."""
        return [slot._replace(type=crossing.escaping(slot.type)).declared(name) for name, slot in self.slots]

    def identity(self, *, only_required: bool = False) -> str:
        """Equal for calls that Swift cannot tell apart."""
        slots = [(name, slot) for name, slot in self.slots if slot.default is None or not only_required]
        text = ", ".join(f"{name.partition(' ')[0]}: {slot.type}" for name, slot in slots)
        for number, name in enumerate(self._used(text)):
            text = re.sub(rf"\b{name}\b", f"#{number}", text)
        return text

    def require_difference_from(self, strict: Call) -> None:
        """Leaves to `strict`, which may be a task, the calls without a mapping that tells the two apart.

        Both are disfavoured, so only a key type that Swift cannot infer keeps this one from being chosen.
        """
        others = [at for at, slot in enumerate(self.slots) if slot != strict.slots[at]]
        if all(self.slots[at][1].type.endswith(("]?", "]>")) for at in others):
            self._generics = [GENERIC_KEY]
            for at in others:
                name, slot = self.slots[at]
                self.slots[at] = name, slot._replace(type=slot.type.replace("[String: ", f"[{KEY}: ", 1))

    def _used(self, text: str) -> list[str]:
        return [one for one in dict.fromkeys(re.findall(r"\w+", text)) if one in self._variables]

    def head(
        self, before: str, parameters: list[str], result: str = "", effects: str = " async throws"
    ) -> list[str]:
        """The declaration without its body."""
        used = self._used(" ".join([*parameters, result]))
        keys = ", ".join(
            f"{one}: Hashable" for one in self._keys if one in used or one not in self._variables
        )
        after = f"){effects}{result and f' -> {result}'}{keys and f' where {keys}'}"
        generics = [*(f"{one}: Sendable" for one in used), *self._generics]
        return listed(f"{before}{crossing.angled(generics)}(", parameters, after)

    def expression(
        self, name: str, before: str, after: str, label: str = "", effects: str = "try await "
    ) -> list[str]:
        """The call of the runtime. The label is that of an initialiser of `PythonBinding`."""
        label = label or "withoutGaps: " * self.may_have_gaps
        start = f"{before}{effects}PythonBinding({label}{quoted(name)}"
        return (
            [f"{start}).{after}"]
            if label == "get: "
            else listed(f"{start}, [", self.arguments, f"]).{after}")
        )

    def _add(self, one: Input, name: str, cross: Crossing) -> None:
        # By position where possible, because a decorator may take nothing else.
        has_rest = any(each.kind is Parameter.VAR_POSITIONAL for each in self.overload.inputs)
        is_named = one.kind is Parameter.KEYWORD_ONLY or (
            one.kind is Parameter.POSITIONAL_OR_KEYWORD and not one.is_required and not has_rest
        )
        keyword, hint = f", as: {quoted(one.name)}" * is_named, one.hint
        self.may_have_gaps |= not (
            is_named or one.default is records.REQUIRED or self.overload.knows_defaults
        )
        is_copied = hint and cross.is_copied(hint) and (hint == one.built_as or not needs_building(hint))
        if one.name in self.order.left_out:
            self.arguments.append(f".pass(untyped: PythonBinding.omitted{keyword})")
            return
        if one.name in self.order.keys and (mapping := ordered_mapping(one)):
            slot, argument = self._ordered(one, mapping, name, keyword, cross)
        elif hint and is_copied:
            slot, argument = self._value(one, hint, name, keyword, cross)
        else:
            self.has_only_values = False
            slot, argument = self._object(one, name, keyword, cross)
        if one.is_variadic:
            is_list = one.kind is Parameter.VAR_POSITIONAL
            slot = Slot(f"[{slot.type}]", "[]", "") if is_list else Slot(f"[String: {slot.type}]", "[:]", "")
        # With a default it keeps its label, so that it can be left out before one that is given.
        self.slots.append(("_ " * (one.kind is Parameter.POSITIONAL_ONLY and one.is_required) + name, slot))
        self.arguments.append(argument)

    def _ordered(self, one: Input, hint: Hint, name: str, keyword: str, cross: Crossing) -> tuple[Slot, str]:
        is_copied = cross.is_copied(hint) and (one.hint == one.built_as or not needs_building(hint))
        self.has_only_values &= is_copied
        way, is_optional = cross.sent(hint), (one.hint or ANY).is_optional
        value = way.type.removeprefix("[String: ")[:-1]
        kind = f"Swift.KeyValuePairs<{self.order.keys[one.name]}, {value}>"
        if one.is_required:
            slot, depth = Slot(kind + "?" * is_optional, None, ALWAYS), int(is_optional)
        elif is_optional and not (one.default is None and defaults.is_constant(one.written, None)):
            slot, depth = omittable(f"{kind}?"), 3
        else:
            slot, depth = Slot(f"{kind}?", "nil", UNLESS_NIL), 1
        if cross.is_copied(hint):
            pairs = "PythonBinding.Ordered({})"
            for _ in range(depth):
                pairs = "{}.map({{ " + pairs.replace("{}", "$0") + " }})"
            name = pairs.format(name)
        given = f"{slot.sent}{name}{keyword}"
        if is_copied:
            return slot, f".pass({given})"
        writer = f"{{ .optional($0, {way.writer}) }}" if one.is_required and is_optional else way.writer
        return slot, f".make({given}, {writer})"

    def _value(self, one: Input, hint: Hint, name: str, keyword: str, cross: Crossing) -> tuple[Slot, str]:
        kind = cross.value_type(hint)
        if one.is_variadic:
            return Slot(kind, None, ALWAYS), f".all({name})"
        if one.is_required and crossing.is_tuple(hint):
            elements = ", ".join(f"{name}.{at}" for at in range(len(hint.args)))
            slot = Slot(f"({self.registry.elements_of(hint, cross.context)})", None, ALWAYS)
            return slot, f".pass({kind}({elements}){keyword})"
        if protocol := self._members(one, hint, cross, are_values=True):
            return Slot(protocol, None, ALWAYS), f".pass({name}{keyword})"
        # In `step: float = 1`, a `Double` would not be Python's default.
        elements_of_default = one.default if type(one.default) in (list, tuple, set) else [one.default]
        is_changed = Hint(float) in within(hint) and int in map(type, elements_of_default)
        slot = self.registry.slot(
            hint, records.COMPUTED if is_changed else one.default, one.written, cross.context
        )
        return slot, f".pass({slot.sent}{name}{keyword})"

    def _object(self, one: Input, name: str, keyword: str, cross: Crossing) -> tuple[Slot, str]:
        hint, note = one.hint, note_on(one.written)
        way = cross.sent(hint if one.default is records.REQUIRED else hint.without_none()) if hint else None
        if hint is None or way is None or way.type == ANYTHING:
            slot = Slot("Any?", None if one.is_required else "PythonBinding.omitted", "", note)
            return slot, f".{'all' if one.is_variadic else 'pass'}(untyped: {name}{keyword})"
        if self.is_loose and _is_function(hint.without_none()):
            kind = "any PythonBinding.Callable"
            way = Way(crossing.optional(kind) if one.is_required and hint.is_optional else kind, PLAIN)
        elif protocol := self._members(one, hint, cross, are_values=False):
            way = Way(protocol, PLAIN)
        if one.default is records.REQUIRED:
            slot = Slot(way.type, None, "all: " * one.is_variadic)
        elif one.default is None and defaults.is_constant(one.written, None):
            slot = Slot(crossing.optional(way.type), "nil", UNLESS_NIL)
        elif hint.is_optional:
            slot = omittable(crossing.optional(way.type), note)
        else:
            slot = Slot(crossing.optional(way.type), "nil", UNLESS_NIL, note)
        name = way.closed(name) if one.is_required else name
        return slot, f".make({slot.sent}{name}{keyword}, {way.writer})"

    def _members(self, one: Input, hint: Hint, cross: Crossing, *, are_values: bool) -> str | None:
        """A protocol for a union and for those of its members that need no building."""
        inner = crossing.widened(hint.without_none())
        if not (self.is_loose and one.is_required and inner.origin == UNION) or mappings.simple(inner):
            return None
        if variables_in(inner) or (cross.is_copied(inner) and not are_values):
            return None
        return cross.any_member(inner, are_values=are_values)


def _is_function(hint: Hint) -> bool:
    kind = hint.origin
    is_protocol = isinstance(kind, type) and members.is_protocol(kind)
    return kind is abc.Callable or (is_protocol and list(members.members_of(kind)) == ["__call__"])
