"""Compiles the Rust programs of these checks against the release or the working tree."""

from pathlib import Path

from .build import HERE, Tree
from .once import once


def sources(directory: Path) -> dict[str, str]:
    return {path.stem: path.read_text() for path in sorted(directory.glob("*.rs"))}


@once
def workers(tree: Tree) -> dict[str, Path]:
    """The programs in scenarios/, which are all that the stored databases need."""
    return tree.compile_together("workers", sources(HERE / "scenarios"), ["awa", "serde", "tokio"])


@once
def tools(tree: Tree) -> dict[str, Path]:
    """The programs in this directory."""
    return tree.compile_together("tools", sources(HERE), ["anyhow", "awa", "metrics", "serde", "tokio", "tokio_postgres"])
