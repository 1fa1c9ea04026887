"""Reads what the user docs of a release show. Only that is protected."""

import re
from collections.abc import Iterable
from pathlib import Path

# The extension points of the drivers and the models count as user docs.
EXTENSION_PAGES = ["docs/internals/drivers.md", "docs/internals/models.md"]
PAGES = ["README.md", "python/README.md", "docs/guide/*.md", "docs/operations/*.md", "docs/reference/*.md", *EXTENSION_PAGES]
EXAMPLES = ["examples/**/*.rs", "examples/**/Cargo.toml"]
CODE = re.compile(r"^```.*?^```|`[^`]+`", re.DOTALL | re.MULTILINE)
USE_LIST = re.compile(r"([\w:]+::)\{([^{}]*)\}")


def blocks(page: Path, language: str) -> list[str]:
    """Return the code blocks of a Markdown page that are in the given language."""
    return re.findall(rf"^```{language}(?:,\w+)?\n(.*?)^```", page.read_text(), re.DOTALL | re.MULTILINE)


def code_of(page: str) -> str:
    """Return the code blocks and spans of a Markdown text, without its prose."""
    return "\n".join(CODE.findall(page))


def without_use_lists(code: str) -> str:
    """Turn `a::{b, c}` into `a::b, a::c`."""

    def expand(match: re.Match[str]) -> str:
        return ", ".join(match[1] + name.strip() for name in match[2].split(",") if name.strip())

    while USE_LIST.search(code):
        code = USE_LIST.sub(expand, code)
    return code


class Manual:
    """The names in the code of some pages and examples."""

    def __init__(self, pages: Iterable[str], examples: Iterable[str] = ()) -> None:
        code = without_use_lists("\n".join([*map(code_of, pages), *examples]))
        self.words = set(re.findall(r"\w+", code)) | set(re.findall(r"[\w-]+", code))
        paths = {path.removesuffix("::self") for path in re.findall(r"\w+(?:::\w+)+", code)}
        self.paths = {f"awa::{path}" if path.startswith("engine::") else path for path in paths}
        """Rust paths as they are written, which need not begin with a crate."""


def texts(root: Path, patterns: list[str]) -> list[str]:
    return [path.read_text() for pattern in patterns for path in sorted(root.glob(pattern))]


def read_all(root: Path) -> Manual:
    return Manual(texts(root, PAGES), texts(root, EXAMPLES))


def read_extensions(root: Path) -> Manual:
    return Manual(texts(root, EXTENSION_PAGES))
