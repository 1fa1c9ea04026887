"""Compiles the Rust programs in this directory against a release or the working tree."""

from pathlib import Path

from .build import HERE, ROOT, V044, V053, V057, V058, Tree
from .once import once

# The first release against which each program compiles.
SINCE = {"probe": V044, "backlog": V053, "workflows": V053, "children": V057, "doubt": V057, "tries": V058}


@once
def programs(tree: Tree) -> dict[str, Path]:
    names = [name for name, release in SINCE.items() if tree.is_since(release)]
    crates = ["awa", "metrics", "serde", "tokio"]
    if tree.name == V057 or tree.root == ROOT:
        names.append("errors")
        crates += ["anyhow", "tokio_postgres"]
    flags = ["--cfg=has_tries"] if tree.is_since(V058) else []
    return tree.compile_together("helpers", {name: (HERE / f"{name}.rs").read_text() for name in names}, crates, *flags)
