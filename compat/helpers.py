"""Compiles the Rust programs in this directory against a release or the working tree."""

from pathlib import Path

from .build import HERE, V044, V053, V057, Tree
from .once import once

# The first release against which each program compiles.
SINCE = {"probe": V044, "backlog": V053, "workflows": V053, "children": V057}


@once
def programs(tree: Tree) -> dict[str, Path]:
    sources = {name: (HERE / f"{name}.rs").read_text() for name, release in SINCE.items() if tree.is_since(release)}
    return tree.compile_together("helpers", sources, ["awa", "metrics", "serde", "tokio"])
