"""Compares the Rust API of the published crates, using rustdoc's JSON output.

An API is a set of facts, such as "this path names this function". Every fact of the release must still hold.
Types are named by a public path rather than by where they are defined, so that they can move behind a re-export.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from .build import Failed, Tree

FORMAT_VERSION = 57
# These enums, and those of the models, may gain variants at their end: see docs/internals/engine-crates.md.
APPENDABLE = {"awa_core::Step", "awa_core::Reply", "awa_core::reply::answers::Kind"}
MODELS = "awa_model_tests"
# These modules are documented as outside the compatibility guarantee. `#[doc(hidden)]` alone exempts nothing.
INTERNAL_MODULES = {"awa_core::attempt", "awa_core::internal"}
# Stable code cannot name these traits.
UNSTABLE_TRAITS = {"Freeze", "UnsafeUnpin", "StructuralPartialEq", "TrivialClone"}


@dataclass(frozen=True)
class Ref:
    """An item in one crate's JSON."""

    crate: str
    id: int


@dataclass
class Api:
    facts: set[str] = field(default_factory=set)
    members: dict[str, list[str]] = field(default_factory=dict)
    """The variants or fields of each exhaustive type."""
    appendable: set[str] = field(default_factory=set)
    required: dict[str, set[str]] = field(default_factory=dict)
    """The items that an implementation of each trait must define."""


class Crates:
    """The rustdoc JSON of a workspace, with references resolved across crates."""

    def __init__(self, docs: Iterable[Any]) -> None:
        self.docs = {doc["index"][str(doc["root"])]["name"]: doc for doc in docs}
        self._definitions = {
            (summary["kind"], *summary["path"]): Ref(crate, int(id))
            for crate, doc in self.docs.items()
            for id, summary in doc["paths"].items()
            if summary["crate_id"] == 0 and id in doc["index"]
        }
        self.paths: dict[Ref, set[str]] = defaultdict(set)
        """Each item's public paths, except those through an internal module."""
        self.internal: set[Ref] = set()
        """The items that have a path through an internal module."""
        for crate, doc in self.docs.items():
            self._visit(Ref(crate, doc["root"]), crate, ())

    def item(self, ref: Ref) -> tuple[str, Any, Any]:
        """Return an item's kind, its common part, and the part that depends on its kind."""
        item = self.docs[ref.crate]["index"].get(str(ref.id))
        if item is None or item["crate_id"] != 0:
            return "external", None, None
        ((kind, inner),) = item["inner"].items()
        return kind, item, inner

    def summary(self, ref: Ref) -> Any:
        return self.docs[ref.crate]["paths"].get(str(ref.id))

    def resolve(self, ref: Ref) -> Ref:
        """Follow a reference to the defining crate, and through aliases that only rename a type."""
        if summary := self.summary(ref):
            ref = self._definitions.get((summary["kind"], *summary["path"]), ref)
        kind, _, inner = self.item(ref)
        if kind == "type_alias" and (target := inner["type"].get("resolved_path")) and not target["args"]:
            return self.resolve(Ref(ref.crate, target["id"]))
        return ref

    def _exports(self, parent: Ref, globbed: tuple[Ref, ...] = ()) -> list[tuple[str, Ref]]:
        kind, _, inner = self.item(parent)
        if kind not in ("module", "enum") or parent in globbed:
            return []
        named, from_globs = [], []
        for child in (Ref(parent.crate, id) for id in inner["items" if kind == "module" else "variants"]):
            child_kind, item, use = self.item(child)
            if child_kind != "use":
                named.append((item["name"], self.resolve(child)))
            elif use["is_glob"]:
                from_globs += self._exports(self.resolve(Ref(parent.crate, use["id"])), (*globbed, parent))
            else:
                named.append((use["name"], self.resolve(Ref(parent.crate, use["id"]))))
        return named + [(name, ref) for name, ref in from_globs if name not in dict(named)]

    def _is_internal_module(self, ref: Ref) -> bool:
        summary = self.summary(ref)
        return summary is not None and summary["kind"] == "module" and "::".join(summary["path"]) in INTERNAL_MODULES

    def _visit(self, ref: Ref, path: str, ancestors: tuple[Ref, ...]) -> None:
        if any(map(self._is_internal_module, (*ancestors, ref))):
            self.internal.add(ref)
        else:
            self.paths[ref].add(path)
        if self.item(ref)[0] == "module" and ref not in ancestors:
            for name, child in self._exports(ref):
                self._visit(child, f"{path}::{name}", (*ancestors, ref))


def stricter_forms(signature: Any, is_async: bool) -> Iterator[tuple[Any, bool]]:
    """Yield signatures that borrow more than this one, so that their callers can call it too."""
    match signature["output"]:
        case {"impl_trait": [{"trait_bound": {"trait": {"path": "Future", "args": {"angle_bracketed": future}}}}, *_]} if not is_async:
            for output in future["constraints"]:
                yield signature | {"output": output["binding"]["equality"]["type"]}, True
    match signature["inputs"]:
        case [["self", {"borrowed_ref": {"lifetime": str(own)}}] as receiver, [name, {"borrowed_ref": {"lifetime": None} as first}], *rest]:
            yield signature | {"inputs": [receiver, [name, {"borrowed_ref": first | {"lifetime": own}}], *rest]}, is_async


class Describer:
    """Lists the facts of an API, naming each item by its shortest path that the baseline also has."""

    def __init__(self, crates: Crates, baseline: Crates) -> None:
        self.crates = crates
        self.api = Api()
        known = set().union(*baseline.paths.values())
        self._names = {
            ref: min(paths & known or paths, key=lambda path: (path.count("::"), path))
            for ref, paths in crates.paths.items()
            if crates.item(ref)[0] != "external"
        }
        for ref, paths in crates.paths.items():
            self.api.facts |= {f"path {path} to {self._name(ref)}" for path in paths}
            self._describe(ref, self._name(ref))
        for crate, doc in crates.docs.items():
            for ref in (Ref(crate, int(id)) for id in doc["index"]):
                if crates.item(ref)[0] == "impl":
                    self._describe_impl(ref)

    def _name(self, ref: Ref) -> str:
        ref = self.crates.resolve(ref)
        if ref in self._names:
            return self._names[ref]
        path = (self.crates.summary(ref) or {"path": ["(private)"]})["path"]
        if path[0] not in self.crates.docs:
            return "::".join(path)
        return f"({'internal' if ref in self.crates.internal else 'private'}) {path[-1]}"

    def _render(self, crate: str, node: Any) -> str:
        """Render a type, bound or signature. The text need not be Rust, but must differ whenever they differ."""

        def render(node: Any) -> str:
            match node:
                case {"id": id, "path": _, "args": args}:
                    return self._name(Ref(crate, id)) + render(args)
                case {"angle_bracketed": {"args": args, "constraints": constraints}}:
                    return f"<{render(args + constraints)}>" if args or constraints else ""
                case {"borrowed_ref": {"lifetime": lifetime, "is_mutable": mutable, "type": target}}:
                    return "&" + " ".join(filter(None, [lifetime, "mut" * mutable, render(target)]))
                case {"inputs": inputs, "output": output, "is_c_variadic": _}:
                    # Callers cannot name parameters, except for the receiver.
                    types = ["self: " * (name == "self") + render(type) for name, type in inputs]
                    return f"({', '.join(types)}) -> {render(output) or '()'}"
                case {"params": params, "where_predicates": predicates}:
                    own = [param for param in params if not param["kind"].get("type", {}).get("is_synthetic")]
                    where = ", ".join(sorted(map(render, predicates)))
                    return (f"<{render(own)}>" if own else "") + (f" where {where}" if where else "")
                case {"tuple": types}:
                    return f"({render(types)})"
                case {"resolved_path": one} | {"primitive": one} | {"generic": one} | {"type": one} if len(node) == 1:
                    return render(one)
                case dict():
                    return "{" + ", ".join(f"{key}: {text}" for key in node if (text := render(node[key]))) + "}"
                case list():
                    return ", ".join(map(render, node))
                case _:
                    return str(node or "")

        return render(node)

    def _describe(self, ref: Ref, name: str) -> None:
        kind, item, inner = self.crates.item(ref)
        parts: list[Any] = []
        match kind:
            case "function":
                header = inner["header"]
                parts = [inner["generics"], inner["sig"], "async" * header["is_async"], "unsafe" * header["is_unsafe"]]
                for signature, is_async in stricter_forms(inner["sig"], header["is_async"]):
                    self._add(ref, kind, name, [parts[0], signature, "async" * is_async, parts[3]])
                if header["is_const"]:
                    self.api.facts.add(f"const fn {name}")
            case "struct" | "variant":
                parts = [inner.get("generics"), inner.get("discriminant")]
                self._describe_fields(ref, name)
            case "enum":
                parts = [inner["generics"]]
                variants = self._describe_members(ref, name, inner["variants"])
                if "non_exhaustive" not in item["attrs"]:
                    self.api.members[name] = variants
                if ref.crate == MODELS or APPENDABLE & self.crates.paths[ref]:
                    self.api.appendable.add(name)
            case "trait":
                parts = [inner["generics"], inner["bounds"], "unsafe" * inner["is_unsafe"]]
                names = self._describe_members(ref, name, inner["items"])
                items = [self.crates.item(Ref(ref.crate, id)) for id in inner["items"]]
                default = {"function": "has_body", "assoc_const": "value", "assoc_type": "type"}
                self.api.required[name] = {n for n, (of, _, body) in zip(names, items, strict=True) if not body[default[of]]}
                if inner["is_dyn_compatible"]:
                    self.api.facts.add(f"dyn {name}")
            case "struct_field":
                parts = [inner]
            case "constant" | "static" | "assoc_const" | "assoc_type" | "type_alias":
                parts = [inner.get("generics"), inner.get("bounds"), inner["type"]]
            case "proc_macro":
                self.api.facts |= {f"attribute #[{helper}] of {name}" for helper in inner["helpers"]}
            case "module" | "macro" | "external":
                pass
            case _:
                raise Failed(f"{name}: the comparison does not support items of kind {kind}")
        self._add(ref, kind, name, parts)

    def _add(self, ref: Ref, kind: str, name: str, parts: list[Any]) -> None:
        self.api.facts.add(" ".join(filter(None, [kind, name, *(self._render(ref.crate, part) for part in parts)])))

    def _describe_members(self, parent: Ref, name: str, ids: Iterable[int]) -> list[str]:
        members = {self.crates.item(ref)[1]["name"]: ref for ref in (Ref(parent.crate, id) for id in ids)}
        for member, ref in members.items():
            self._describe(ref, f"{name}::{member}")
        return list(members)

    def _describe_fields(self, ref: Ref, name: str) -> None:
        _, item, inner = self.crates.item(ref)
        match inner["kind"]:
            case {"tuple": ids}:
                shape, has_private = "tuple", None in ids
            case {"plain": named} | {"struct": named}:
                shape, has_private, ids = "struct", named["has_stripped_fields"], named["fields"]
            case _:
                shape, has_private, ids = "unit", False, []
        fields = self._describe_members(ref, name, (id for id in ids if id is not None))
        if not has_private and "non_exhaustive" not in item["attrs"]:
            self.api.facts.add(f"{shape} constructor {name}")
            self.api.members[name] = sorted(fields)

    def _describe_impl(self, ref: Ref) -> None:
        impl = self.crates.item(ref)[2]
        trait = impl["trait"]
        if impl["blanket_impl"] or impl["is_negative"] or (trait and trait["path"].split("::")[-1] in UNSTABLE_TRAITS):
            return
        target, generics = self._render(ref.crate, impl["for"]), self._render(ref.crate, impl["generics"])
        if "(private)" in target or "(internal)" in target + self._render(ref.crate, trait):
            return
        if trait is None:
            self._describe_members(ref, f"{target} [{generics}]" if generics else target, impl["items"])
            return
        name = f"impl {self._render(ref.crate, trait)} for {target} {generics}".strip()
        self.api.facts.add(name)
        # The trait fixes the signatures of everything else.
        types = [id for id in impl["items"] if self.crates.item(Ref(ref.crate, id))[0] == "assoc_type"]
        self._describe_members(ref, name, types)


def compare(old_crates: Crates, new_crates: Crates) -> Iterator[str]:
    old, new = Describer(old_crates, old_crates).api, Describer(new_crates, old_crates).api
    for fact in sorted(old.facts - new.facts):
        yield f"removed or changed: {fact}"
    for name, members in sorted(old.members.items()):
        now = new.members.get(name)
        if now is None:
            yield f"no longer an exhaustive type: {name}"
        elif (now[: len(members)] if name in old.appendable else now) != members:
            added = [member for member in now if member not in members]
            yield f"exhaustive type {name} " + (f"gained {', '.join(added)}" if added else "lost or reordered members")
    for name, required in sorted(old.required.items()):
        for item in sorted(new.required.get(name, set()) - required):
            yield f"trait {name} now requires {item}"


def cargo_facts(packages: Iterable[Any]) -> Iterator[str]:
    for package in packages:
        name, features = package["name"], package["features"]
        yield f"package {name}"
        yield from (f"binary {target['name']} of {name}" for target in package["targets"] if target["kind"] == ["bin"])
        for feature, enabled in features.items():
            yield f"feature {name}/{feature}"
            yield from (f"feature {name}/{feature} enables {other}" for other in enabled if other in features)


def read(tree: Tree) -> Crates:
    libraries = [p for p in tree.packages() if any(t["kind"] in (["lib"], ["proc-macro"]) for t in p["targets"])]
    docs = [tree.rustdoc(package) for package in libraries]
    if (version := docs[0]["format_version"]) != FORMAT_VERSION:
        raise Failed(f"rustdoc writes JSON format {version}: update FORMAT_VERSION, and see that the unit tests pass")
    return Crates(docs)


def check(old: Tree, new: Tree) -> Iterator[str]:
    yield from (f"removed: {fact}" for fact in sorted(set(cargo_facts(old.packages())) - set(cargo_facts(new.packages()))))
    yield from compare(read(old), read(new))
