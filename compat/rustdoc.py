"""Reads the rustdoc JSON of a workspace, and finds every public path."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from .build import Failed, Tree

FORMAT_VERSION = 61


@dataclass(frozen=True)
class Ref:
    """An item in one crate's JSON."""

    crate: str
    id: int


@dataclass(frozen=True)
class Export:
    """A name in a module."""

    name: str
    target: Ref
    uses: tuple[Any, ...] = ()
    """The `use` items that lead from the module to the target, outermost first."""


def is_hidden(item: Any) -> bool:
    return {"other": "#[doc(hidden)]"} in item["attrs"]


def is_deprecated(item: Any) -> bool:
    return item["deprecation"] is not None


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
        self.paths: dict[Ref, set[str]] = {}
        """Each item's public paths."""
        for crate in self.docs:
            for path, ref in self._walk(crate, self.root(crate), ()):
                self.paths.setdefault(ref, set()).add(path)

    def root(self, crate: str) -> Ref:
        return Ref(crate, self.docs[crate]["root"])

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

    def exports(self, parent: Ref, globbed: tuple[Ref, ...] = ()) -> list[Export]:
        """Return the names in a module, or the variants of an enum."""
        kind, _, inner = self.item(parent)
        if kind not in ("module", "enum") or parent in globbed:
            return []
        named: list[Export] = []
        from_globs: list[Export] = []
        for child in (Ref(parent.crate, id) for id in inner["items" if kind == "module" else "variants"]):
            child_kind, item, use = self.item(child)
            if child_kind != "use":
                named.append(Export(item["name"], self.resolve(child)))
            elif use["is_glob"]:
                exports = self.exports(self.resolve(Ref(parent.crate, use["id"])), (*globbed, parent))
                from_globs += [Export(export.name, export.target, (item, *export.uses)) for export in exports]
            else:
                named.append(Export(use["name"], self.resolve(Ref(parent.crate, use["id"])), (item,)))
        shadowing = {export.name for export in named}
        return named + [export for export in from_globs if export.name not in shadowing]

    def _walk(self, path: str, ref: Ref, ancestors: tuple[Ref, ...]) -> Iterator[tuple[str, Ref]]:
        yield path, ref
        if self.item(ref)[0] == "module" and ref not in ancestors:
            for export in self.exports(ref):
                yield from self._walk(f"{path}::{export.name}", export.target, (*ancestors, ref))


def read(tree: Tree) -> Crates:
    libraries = [p for p in tree.packages() if any(t["kind"] in (["lib"], ["proc-macro"]) for t in p["targets"])]
    docs = [tree.rustdoc(package) for package in libraries]
    if (version := docs[0]["format_version"]) != FORMAT_VERSION:
        raise Failed(f"rustdoc writes JSON format {version}: update FORMAT_VERSION, and see that the unit tests pass")
    return Crates(docs)
