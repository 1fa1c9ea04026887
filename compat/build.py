"""Builds the releases and the working tree, sharing their compiled dependencies."""

import copy
import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Mapping
from functools import cached_property
from pathlib import Path
from typing import Any

# The releases whose binaries and roles must work on today's schema, oldest first.
RELEASES = ["618e84e", "8e84b8cb"]
HERE = Path(__file__).resolve().parent
ROOT = HERE.parent
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
WORK = TARGET / "compat"
TIMEOUT_S = 300
RUSTDOC_JSON = ["-Zunstable-options", "--document-hidden-items", "--output-format=json", "--output=-"]


class Failed(Exception):
    """A check could not continue."""


def attempt(
    *command: str | Path,
    stdin: str = "",
    env: Mapping[str, str] | None = None,
    cwd: Path = ROOT,
    timeout_s: float | None = TIMEOUT_S,
) -> subprocess.CompletedProcess[str]:
    """Run a command, with `env` added to the environment."""
    environment = {**os.environ, **(env or {})}
    return subprocess.run(
        command, input=stdin, env=environment, cwd=cwd, timeout=timeout_s, capture_output=True, text=True, check=False
    )


def run(*command: str | Path, **options: Any) -> str:
    """Return the output of a command that must succeed."""
    result = attempt(*command, **options)
    if result.returncode != 0:
        shown = " ".join(map(str, command))[:300]
        raise Failed(f"{shown} exited with {result.returncode}:\n{result.stderr or result.stdout}")
    return result.stdout


class Tree:
    """A checkout of the workspace, built on first use."""

    def __init__(self, name: str, root: Path, cargo_env: Mapping[str, str]) -> None:
        self.name = name
        self.root = root
        self.out = WORK / name
        self._cargo_env = cargo_env
        self.out.mkdir(parents=True, exist_ok=True)

    def is_since(self, release: str) -> bool:
        """Whether this release is the given one or a later one."""
        return RELEASES.index(self.name) >= RELEASES.index(release)

    def with_directory(self, name: str) -> "Tree":
        """Return this tree with a separate directory for the programs that it compiles."""
        tree = copy.copy(self)
        tree.out = self.out / name
        tree.out.mkdir(exist_ok=True)
        return tree

    def _cargo(self, *arguments: str) -> str:
        return run("cargo", *arguments, cwd=self.root, env=self._cargo_env, timeout_s=None)

    @cached_property
    def _metadata(self) -> Any:
        host = run("rustc", "--print", "host-tuple").strip()
        return json.loads(self._cargo("metadata", "--format-version=1", "--all-features", f"--filter-platform={host}"))

    @cached_property
    def _artifacts(self) -> list[Any]:
        # `--examples` selects the features of dev-dependencies, as a build of the tests does, without building a test.
        targets = ["--lib", "--bin=awa", "--bin=awa-devpg", "--examples"]
        output = self._cargo("build", "--workspace", "--profile=test", *targets, "--message-format=json-render-diagnostics")
        messages = map(json.loads, output.splitlines())
        return [message for message in messages if message["reason"] == "compiler-artifact"]

    def _library(self, matches: Iterable[Any], name: str) -> Any:
        libraries = [artifact for artifact in matches if {"lib", "proc-macro"} & set(artifact["target"]["kind"])]
        if not libraries:
            raise Failed(f"the workspace in {self.root} does not build the crate {name}")
        # A crate that macros also use is built twice, and the macros' copy has fewer features.
        return max(libraries, key=lambda artifact: len(artifact["features"]))

    def _library_of(self, package_id: str) -> Any:
        return self._library((a for a in self._artifacts if a["package_id"] == package_id), package_id)

    def _linking(self, libraries: Mapping[str, Any]) -> list[str]:
        externs = [f"--extern={name}={library['filenames'][0]}" for name, library in libraries.items()]
        return [f"-Ldependency={TARGET}/debug/deps", *externs]

    def binary(self, name: str = "awa") -> Path:
        return next(Path(a["executable"]) for a in self._artifacts if a["executable"] and a["target"]["name"] == name)

    def packages(self) -> list[Any]:
        """The published packages, as `cargo metadata` describes them."""
        members = self._metadata["workspace_members"]
        return [package for package in self._metadata["packages"] if package["id"] in members and package["publish"] != []]

    def features_manifest(self) -> str:
        """Return the manifest of a package that selects the same features of dependencies as this workspace."""
        members = [package for package in self._metadata["packages"] if package["id"] in self._metadata["workspace_members"]]
        features: dict[str, set[str]] = {}
        versions = {}
        defaults = set()
        for package in (member for member in members if member["targets"][0]["kind"] != ["proc-macro"]):
            for dependency in (each for each in package["dependencies"] if each["source"] and each["kind"] != "build"):
                name = dependency["name"]
                versions[name] = dependency["req"]
                features.setdefault(name, set()).update(dependency["features"])
                if dependency["uses_default_features"]:
                    defaults.add(name)
        return '[package]\nname = "features"\nedition = "2024"\npublish = false\n' + "".join(
            f'[dev-dependencies.{name}]\nversion = "{version}"\nfeatures = {json.dumps(sorted(features[name]))}\n'
            f"default-features = {json.dumps(name in defaults)}\n"
            for name, version in versions.items()
        )

    def rustdoc(self, package: Any) -> Any:
        """Return the rustdoc JSON of a library with all its features.

        This calls rustdoc on the libraries that are built already: `cargo doc` would check every dependency again.
        """
        target = self._library_of(package["id"])["target"]
        node = next(node for node in self._metadata["resolve"]["nodes"] if node["id"] == package["id"])
        used = [dep for dep in node["deps"] if any(kind["kind"] is None for kind in dep["dep_kinds"])]
        output = run(
            "rustdoc",
            target["src_path"],
            f"--crate-name={target['name']}",
            f"--crate-type={target['crate_types'][0]}",
            f"--edition={target['edition']}",
            *(f'--cfg=feature="{feature}"' for feature in package["features"]),
            *self._linking({dep["name"]: self._library_of(dep["pkg"]) for dep in used}),
            "--extern=proc_macro",
            *RUSTDOC_JSON,
            env={
                "RUSTC_BOOTSTRAP": "1",
                "CARGO_MANIFEST_DIR": str(Path(package["manifest_path"]).parent),
                "CARGO_PKG_VERSION": package["version"],
            },
        )
        return json.loads(output)

    def compile(self, name: str, source: str, crates: Iterable[str], *flags: str) -> Path:
        """Compile a program against this tree's build of `crates`."""
        libraries = {
            crate: self._library((a for a in self._artifacts if a["target"]["name"] == crate), crate) for crate in crates
        }
        program = self.out / name
        program.with_suffix(".rs").write_text(source)
        options = ["--edition=2024", "--cap-lints=allow", "-Cstrip=debuginfo", *flags, *self._linking(libraries)]
        run("rustc", program.with_suffix(".rs"), "-o", program, *options)
        return program


def current() -> Tree:
    return Tree("current", ROOT, {})


def release(commit: str, today: Tree) -> Tree:
    """Check a release out, with today's lock file, profiles and features, so that Cargo reuses today's dependencies."""
    root = WORK / commit / "source"
    if not root.exists():
        partial = root.with_name("partial")
        partial.mkdir(parents=True, exist_ok=True)
        run("git", "archive", f"--output={partial}.tar", commit)
        run("tar", "-xf", f"{partial}.tar", "-C", partial)
        # No check uses these targets. Their packages stay in the workspace, because they select features of dependencies.
        for pattern in ("examples/*/src/lib.rs", "*/examples/*.rs", "devpg/src/bin/*.rs"):
            for unused in partial.glob(pattern):
                unused.write_text("#![allow(warnings)]\nfn main() {}\n")
        partial.rename(root)
    shutil.copy(ROOT / "Cargo.lock", root)
    profile = re.compile(r"^\[profile\..*\n(?:(?!\[).*\n)*", re.MULTILINE)
    # Optimising Awa's own crates would only slow this build.
    profiles = [table for table in profile.findall((ROOT / "Cargo.toml").read_text()) if ".package.awa" not in table]
    manifest = run("git", "show", f"{commit}:Cargo.toml").replace("\nmembers = [", '\nmembers = ["features", ')
    (root / "Cargo.toml").write_text(profile.sub("", manifest) + "".join(profiles))
    (root / "features/src").mkdir(parents=True, exist_ok=True)
    (root / "features/src/lib.rs").touch()
    (root / "features/Cargo.toml").write_text(today.features_manifest())
    wrapper = root.with_name("env")
    if not wrapper.exists():
        wrapper.symlink_to("/usr/bin/env")
    cargo_env = {
        # Intermediate files go to the shared directory, and finished binaries to the release's own.
        "CARGO_BUILD_BUILD_DIR": str(TARGET),
        "CARGO_TARGET_DIR": str(root.parent),
        # Two checkouts would get the same file names. Cargo hashes this path into the names of workspace members.
        "RUSTC_WORKSPACE_WRAPPER": str(wrapper),
        "CARGO_INCREMENTAL": "0",
    }
    return Tree(commit, root, cargo_env)
