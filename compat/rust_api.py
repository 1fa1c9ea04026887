"""Compares the protected Rust API of the release with today's crates.

An API is a set of facts, such as "this path names this function". Every fact of the release must still hold.
Types are named by a protected path rather than by where they are defined, so that they can move behind a re-export.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from . import rustdoc
from .build import Failed, Tree
from .manual import Manual, read_all, read_extensions
from .rust_surface import VISIBLE_PACKAGES, Extent, Surface
from .rustdoc import Crates, Ref, is_hidden

# The enums of the models may gain variants at their end: see docs/internals/engine-crates.md.
MODELS = {"awa_model_tests", "awa_world"}
# Stable code cannot name these traits.
UNSTABLE_TRAITS = {"Freeze", "UnsafeUnpin", "StructuralPartialEq", "TrivialClone"}
UNPROTECTED = "(unprotected)"


@dataclass
class Api:
    facts: set[str] = field(default_factory=set)
    members: dict[str, list[str]] = field(default_factory=dict)
    """The variants or fields of each exhaustive type."""
    appendable: set[str] = field(default_factory=set)
    required: dict[str, set[str]] = field(default_factory=dict)
    """The items that an implementation of each trait must define."""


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
    """Lists the facts about the items at the protected paths, naming each item by the shortest of them.

    Of the release, it lists only the protected members. Today, a member may have become hidden or deprecated.
    """

    def __init__(self, crates: Crates, surface: Surface) -> None:
        self.crates = crates
        self.surface = surface
        self.api = Api()
        protected = {ref: paths & surface.paths for ref, paths in crates.paths.items() if paths & surface.paths}
        self._names = {
            ref: min(paths, key=lambda path: (path.count("::"), path))
            for ref, paths in protected.items()
            if crates.item(ref)[0] != "external"
        }
        for ref, paths in protected.items():
            # A program can tell modules apart only by their items.
            target = "a module" if crates.item(ref)[0] == "module" else self._name(ref)
            self.api.facts |= {f"path {path} to {target}" for path in paths}
            self._describe(ref, self._name(ref), self._extent(ref))
        for crate, doc in crates.docs.items():
            for ref in (Ref(crate, int(id)) for id in doc["index"]):
                if crates.item(ref)[0] == "impl":
                    self._describe_impl(ref)

    def _extent(self, ref: Ref) -> Extent:
        return self.surface.extents[ref] if self.crates is self.surface.crates else Extent.ALL

    def _name(self, ref: Ref) -> str:
        ref = self.crates.resolve(ref)
        if ref in self._names:
            return self._names[ref]
        summary = self.crates.summary(ref)
        if summary is None:
            return UNPROTECTED
        path = summary["path"]
        return f"{UNPROTECTED} {path[-1]}" if path[0] in self.crates.docs else "::".join(path)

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

    def _describe(self, ref: Ref, name: str, extent: Extent) -> None:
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
                self._describe_fields(ref, name, extent)
            case "enum":
                parts = [inner["generics"]]
                variants = self._describe_members(ref, name, inner["variants"], extent)
                if "non_exhaustive" not in item["attrs"] and len(variants) == len(inner["variants"]):
                    self.api.members[name] = variants
                if ref.crate in MODELS:
                    self.api.appendable.add(name)
            case "trait":
                parts = [inner["generics"], inner["bounds"], "unsafe" * inner["is_unsafe"]]
                described = self._describe_members(ref, name, inner["items"], extent)
                items = [self.crates.item(Ref(ref.crate, id)) for id in inner["items"]]
                default = {"function": "has_body", "assoc_const": "value", "assoc_type": "type"}
                required = {member["name"] for of, member, body in items if not body[default[of]]}
                # Otherwise an implementation would need names that are not protected.
                if required <= set(described):
                    self.api.required[name] = required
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

    def _describe_members(self, parent: Ref, name: str, ids: Iterable[int], extent: Extent) -> list[str]:
        """Describe the members within the extent, and return their names."""
        refs = (Ref(parent.crate, id) for id in ids)
        members = {self.crates.item(ref)[1]["name"]: ref for ref in refs if self.surface.includes(extent, name, self.crates.item(ref))}
        for member, ref in members.items():
            self._describe(ref, f"{name}::{member}", extent)
        return list(members)

    def _describe_fields(self, ref: Ref, name: str, extent: Extent) -> None:
        _, item, inner = self.crates.item(ref)
        match inner["kind"]:
            case {"tuple": ids}:
                shape, has_private = "tuple", None in ids
            case {"plain": named} | {"struct": named}:
                shape, has_private, ids = "struct", named["has_stripped_fields"], named["fields"]
            case _:
                shape, has_private, ids = "unit", False, []
        fields = self._describe_members(ref, name, (id for id in ids if id is not None), extent)
        if not has_private and len(fields) == len(ids) and "non_exhaustive" not in item["attrs"]:
            self.api.facts.add(f"{shape} constructor {name}")
            self.api.members[name] = sorted(fields)

    def _describe_impl(self, ref: Ref) -> None:
        _, item, impl = self.crates.item(ref)
        trait = impl["trait"]
        if impl["blanket_impl"] or impl["is_negative"] or (trait and trait["path"].split("::")[-1] in UNSTABLE_TRAITS):
            return
        target, generics = self._render(ref.crate, impl["for"]), self._render(ref.crate, impl["generics"])
        implemented = self._render(ref.crate, trait)
        if UNPROTECTED in target + implemented or (is_hidden(item) and self.crates is self.surface.crates):
            return
        if trait is None:
            owner = impl["for"].get("resolved_path") or impl["for"]["dyn_trait"]["traits"][0]["trait"]
            extent = self._extent(self.crates.resolve(Ref(ref.crate, owner["id"])))
            self._describe_members(ref, f"{target} [{generics}]" if generics else target, impl["items"], extent)
            return
        name = f"impl {implemented} for {target} {generics}".strip()
        self.api.facts.add(name)
        # The trait fixes the signatures of everything else.
        types = [id for id in impl["items"] if self.crates.item(Ref(ref.crate, id))[0] == "assoc_type"]
        self._describe_members(ref, name, types, Extent.ALL)


def compare(surface: Surface, today: Crates) -> Iterator[str]:
    old, new = Describer(surface.crates, surface).api, Describer(today, surface).api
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


def cargo_facts(packages: Iterable[Any], manual: Manual) -> Iterator[str]:
    for package in packages:
        name, features = package["name"], package["features"]
        if name in VISIBLE_PACKAGES or {name, name.replace("-", "_")} & manual.words:
            yield f"package {name}"
        if name not in VISIBLE_PACKAGES:
            continue
        yield from (f"binary {target['name']} of {name}" for target in package["targets"] if target["kind"] == ["bin"])
        for feature, enabled in features.items():
            yield f"feature {name}/{feature}"
            yield from (f"feature {name}/{feature} enables {other}" for other in enabled if other in features)


def check(old: Tree, new: Tree) -> Iterator[str]:
    manual = read_all(old.root)
    before, after = (set(cargo_facts(tree.packages(), manual)) for tree in (old, new))
    yield from (f"removed: {fact}" for fact in sorted(before - after))
    yield from compare(Surface(rustdoc.read(old), manual, read_extensions(old.root)), rustdoc.read(new))
