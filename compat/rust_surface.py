"""Decides which Rust items of a release are protected: those in its visible API docs, and those that its manual names."""

from enum import Enum, IntEnum
from typing import Any

from .manual import Manual
from .rustdoc import Crates, Export, Ref, is_deprecated, is_hidden

# Users read the API docs of these packages. The others belong to the engine, the models and the test tools.
VISIBLE_PACKAGES = {"awa", "awa-cli", "awa-macros", "awa-page", "awa-sqlx"}
# In v063, this module's glob exports all of `awa_core`.
ENGINE = "awa::engine"
# The signatures of drivers need these types, but their variants can change in any release.
ENGINE_LISTS = {f"{ENGINE}::Step", f"{ENGINE}::Reply"}
# docs/internals/drivers.md names these without a path.
EXTENSION_POINTS = {"awa_core::Fault", "awa_core::Step::fits_any_snapshot"}


class Extent(IntEnum):
    """Which methods, fields and variants of an item count."""

    NAMED = 1
    VISIBLE = 2
    ALL = 3


class Listing(Enum):
    """Whether a path is protected."""

    ALWAYS = 1
    IF_NAMED = 2


class Surface:
    def __init__(self, crates: Crates, manual: Manual, extensions: Manual) -> None:
        """`extensions` is the part of the manual that shows methods and fields of the engine and the models."""
        self.crates = crates
        self.paths: set[str] = set()
        self.extents: dict[Ref, Extent] = {}
        self._words = manual.words
        self._extension_words = extensions.words
        self._written = manual.paths | EXTENSION_POINTS
        split = [path.split("::") for path in self._written]
        self._prefixes = {"::".join(names[:length]) for names in split for length in range(1, len(names) + 1)}
        self._endings = {tuple(names[-2:]) for names in split}
        for crate in crates.docs:
            listing = Listing.ALWAYS if crate.replace("_", "-") in VISIBLE_PACKAGES else Listing.IF_NAMED
            self._visit(crate, crates.root(crate), listing, ())

    def includes(self, extent: Extent, owner: str, member: tuple[str, Any, Any]) -> bool:
        """Whether a member, as `Crates.item` returns it, is within the extent of the item with the path `owner`."""
        kind, item, _ = member
        if extent is Extent.ALL:
            return True
        if is_hidden(item) or is_deprecated(item):
            return False
        if extent is Extent.VISIBLE:
            return True
        is_qualified = (owner.rpartition("::")[2], item["name"]) in self._endings
        # The name of a variant alone is too often that of something else.
        return is_qualified or (kind != "variant" and item["name"] in self._extension_words)

    def _is_named(self, path: str) -> bool:
        """Whether the manual writes this path, or names its module and, anywhere, its last part."""
        module, _, name = path.rpartition("::")
        return path in self._prefixes or (module in self._written and module != ENGINE and name in self._words)

    def _listing(self, module: str, export: Export, of_module: Listing) -> Listing | None:
        """Return `None` if no manual can protect the export."""
        item = self.crates.item(export.target)[1]
        if any(map(is_deprecated, export.uses)) or (item and (is_hidden(item) or is_deprecated(item))):
            return None
        is_globbed = module == ENGINE and bool(export.uses) and export.uses[0]["inner"]["use"]["is_glob"]
        return Listing.IF_NAMED if is_globbed or any(map(is_hidden, export.uses)) else of_module

    def _visit(self, path: str, ref: Ref, listing: Listing, ancestors: tuple[Ref, ...]) -> None:
        if listing is Listing.IF_NAMED and not self._is_named(path):
            return
        self.paths.add(path)
        # The API docs of `awa` show a named item with all its members.
        is_shown = listing is Listing.ALWAYS or path.startswith("awa::")
        extent = Extent.VISIBLE if is_shown and path not in ENGINE_LISTS else Extent.NAMED
        self.extents[ref] = max(extent, self.extents.get(ref, extent))
        if self.crates.item(ref)[0] == "module" and ref not in ancestors:
            for export in self.crates.exports(ref):
                if of_export := self._listing(path, export, listing):
                    self._visit(f"{path}::{export.name}", export.target, of_export, (*ancestors, ref))
