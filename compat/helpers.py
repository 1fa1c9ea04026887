"""Compiles the Rust programs of these checks against a release or the working tree."""

from pathlib import Path

from .build import HERE, V053, V057, V058, V063, Tree
from .once import once

# The first release against which each worker compiles.
SINCE = {"workflows": V053, "children": V057, "abandoned": V057, "doubt": V057, "tries": V058, "deploys": V063, "repairs": V063}


@once
def workers(tree: Tree) -> dict[str, Path]:
    """The programs of the scenarios, which are all that the stored databases need."""
    sources = {name: (HERE / f"scenarios/{name}.rs").read_text() for name, release in SINCE.items() if tree.is_since(release)}
    flags = ["--cfg=has_tries"] if tree.is_since(V058) else []
    return tree.compile_together("workers", sources, ["awa", "serde", "tokio"], *flags)


@once
def tools(tree: Tree) -> dict[str, Path]:
    """The programs of the other checks."""
    if not tree.is_since(V063):
        return tree.compile_together("tools", {"probe": (HERE / "probe.rs").read_text()}, ["awa", "metrics", "serde", "tokio"])
    sources = {path.stem: path.read_text() for path in sorted(HERE.glob("*.rs"))}
    return tree.compile_together("tools", sources, ["anyhow", "awa", "metrics", "serde", "tokio", "tokio_postgres"])
