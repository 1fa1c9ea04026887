"""Builds the newest release and the working tree, sharing their compiled dependencies."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from .once import once

# The newest release, v063. Its programs and roles must work on today's schema.
RELEASE = "281d6d13"
HERE = Path(__file__).resolve().parent
ROOT = HERE.parent
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
WORK = TARGET / "compat"
TIMEOUT_S = 300
RUSTDOC_JSON = ["-Zunstable-options", "--document-hidden-items", "--output-format=json", "--output=-"]
# Compiles a crate of the release.
WRAPPER = """#!/bin/sh
exec "$@" --cap-lints=allow
"""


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

    def __init__(self, name: str, root: Path, targets: list[str], cargo_env: Mapping[str, str]) -> None:
        self.name = name
        self.root = root
        self.out = WORK / name
        self._targets = targets
        self._cargo_env = cargo_env
        self.out.mkdir(parents=True, exist_ok=True)

    def _cargo(self, *arguments: str) -> str:
        return run("cargo", *arguments, cwd=self.root, env=self._cargo_env, timeout_s=None)

    @property
    @once
    def _metadata(self) -> Any:
        host = run("rustc", "--print", "host-tuple").strip()
        return json.loads(self._cargo("metadata", "--format-version=1", "--all-features", f"--filter-platform={host}"))

    @property
    @once
    def _artifacts(self) -> list[Any]:
        output = self._cargo("build", "--profile=test", *self._targets, "--message-format=json-render-diagnostics")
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
        directories = {Path(file).parent for artifact in self._artifacts for file in artifact["filenames"]}
        return [*(f"-Ldependency={directory}" for directory in sorted(directories)), *externs]

    def binary(self, name: str = "awa") -> Path:
        return next(Path(a["executable"]) for a in self._artifacts if a["executable"] and a["target"]["name"] == name)

    def packages(self) -> list[Any]:
        """The published packages, as `cargo metadata` describes them."""
        members = self._metadata["workspace_members"]
        return [package for package in self._metadata["packages"] if package["id"] in members and package["publish"] != []]

    def features_manifest(self) -> str:
        """Return the manifest of a package that selects the same features of dependencies as this workspace."""
        members = [package for package in self._metadata["packages"] if package["id"] in self._metadata["workspace_members"]]
        uses: dict[str, list[Any]] = {}
        for package in (member for member in members if member["targets"][0]["kind"] != ["proc-macro"]):
            for dependency in (each for each in package["dependencies"] if each["source"] and each["kind"] != "build"):
                # Incompatible versions of a crate are separate dependencies.
                series = re.findall(r"(?:0\.)*\d+", dependency["req"])[0].replace(".", "-")
                uses.setdefault(f"{dependency['name']}-{series}", []).append(dependency)
        return '[package]\nname = "features"\nedition = "2024"\npublish = false\n' + "".join(
            f'[dependencies.{name}]\npackage = "{of[0]["name"]}"\nversion = "{of[0]["req"]}"\n'
            f"features = {json.dumps(sorted({feature for use in of for feature in use['features']}))}\n"
            f"default-features = {json.dumps(any(use['uses_default_features'] for use in of))}\n"
            for name, of in uses.items()
        )

    def rustdoc(self, package: Any) -> Any:
        """Return the rustdoc JSON of a library with all its features.

        This calls rustdoc on the libraries that are built already: `cargo doc` would check every dependency again.
        """
        target = next(target for target in package["targets"] if target["kind"] in (["lib"], ["proc-macro"]))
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
        """Compile a program against this tree's build of `crates`, unless an earlier run has compiled the same."""
        libraries = {
            crate: self._library((a for a in self._artifacts if a["target"]["name"] == crate), crate) for crate in crates
        }
        program = self.out / name
        program.with_suffix(".rs").write_text(source)
        options = ["--edition=2024", "--cap-lints=allow", "-Cstrip=debuginfo", *flags, *self._linking(libraries)]
        inputs = json.dumps([source, options, [os.stat(library["filenames"][0]).st_mtime_ns for library in libraries.values()]])
        stamp = program.with_suffix(".inputs")
        if not (program.exists() and stamp.exists() and stamp.read_text() == inputs):
            stamp.unlink(missing_ok=True)
            run("rustc", program.with_suffix(".rs"), "-o", program, *options, timeout_s=None)
            stamp.write_text(inputs)
        return program

    def compile_together(self, name: str, sources: Mapping[str, str], crates: Iterable[str], *flags: str) -> dict[str, Path]:
        """Compile programs as modules of one binary, which chooses by its own name. Each alone would take almost as long."""
        entry = "pub fn run_main() -> std::process::ExitCode { std::process::Termination::report(main()) }"
        modules = "".join(f"mod {program} {{\n{source}\n{entry}\n}}\n" for program, source in sources.items())
        arms = "".join(f'Some("{program}") => {program}::run_main(),\n' for program in sources)
        chosen = "std::env::args().next().unwrap().rsplit('/').next()"
        main = f"fn main() -> std::process::ExitCode {{ match {chosen} {{\n{arms}_ => unreachable!() }} }}\n"
        binary = self.compile(name, modules + main, crates, *flags)
        return {program: link(binary.with_name(program), binary) for program in sources}


def link(path: Path, target: Path) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    path.symlink_to(target)
    return path


def current() -> Tree:
    # Any test selects the features of all dev-dependencies, so this is a part of `cargo build --workspace --bins --tests`.
    return Tree("current", ROOT, ["--workspace", "--lib", "--bin=awa", "--bin=awa-devpg", "--test=cron"], {})


def checkout() -> Path:
    root = WORK / RELEASE / "source"
    if not root.exists():
        partial = root.with_name("partial")
        partial.mkdir(parents=True, exist_ok=True)
        run("git", "archive", f"--output={partial}.tar", RELEASE)
        run("tar", "-xf", f"{partial}.tar", "-C", partial)
        partial.rename(root)
    return root


def release(today: Tree) -> Tree:
    """Check the release out, with today's lock file, profiles and features, so that Cargo reuses today's dependencies."""
    root = checkout()
    shutil.copy(ROOT / "Cargo.lock", root)
    profile = re.compile(r"^\[profile\..*\n(?:(?!\[).*\n)*", re.MULTILINE)
    # Optimising Awa's own crates would only slow this build.
    profiles = [table for table in profile.findall((ROOT / "Cargo.toml").read_text()) if ".package.awa" not in table]
    manifest = run("git", "show", f"{RELEASE}:Cargo.toml").replace("\nmembers = [", '\nmembers = ["features", ')
    # Today's lock file need not have the dependencies of these members.
    manifest = re.sub(r', "(bench|examples/\w+)"', "", manifest)
    (root / "Cargo.toml").write_text(profile.sub("", manifest) + "".join(profiles))
    (root / "features/src").mkdir(parents=True, exist_ok=True)
    # The package only selects features: its binary is never built.
    (root / "features/src/main.rs").write_text("fn main() {}\n")
    (root / "features/src/lib.rs").unlink(missing_ok=True)
    # errors.rs needs anyhow, and rustdoc needs the dependencies of every published crate, with all its features.
    packages = ["awa-cli", "features", "anyhow", "awa-sqlx", "awa-model-tests"]
    targets = [*(f"--package={name}" for name in packages), "--bin=awa", "--lib", "--all-features"]
    features = ["cron", "metrics", "logs", "testing"]
    library = f'[dependencies.awa]\npath = "../awa"\nfeatures = {json.dumps(features)}\n'
    (root / "features/Cargo.toml").write_text(today.features_manifest() + library)
    wrapper = root.with_name("wrapper") / f"rustc-for-{RELEASE}"
    wrapper.parent.mkdir(exist_ok=True)
    wrapper.write_text(WRAPPER)
    wrapper.chmod(0o755)
    # Cargo locks its build directory. This one has today's files but its own lock, so `cargo test` need not wait for the release.
    link(WORK / "build/debug/build", TARGET / "debug/build")
    cargo_env = {
        # Intermediate files go to the shared directory, and finished binaries to the release's own.
        "CARGO_BUILD_BUILD_DIR": str(WORK / "build"),
        "CARGO_TARGET_DIR": str(root.parent),
        # Two checkouts would get the same file names. Cargo hashes this name into those of workspace members.
        "RUSTC_WORKSPACE_WRAPPER": wrapper.name,
        "PATH": os.pathsep.join([str(wrapper.parent), *os.get_exec_path()]),
        "CARGO_INCREMENTAL": "0",
    }
    return Tree(RELEASE, root, targets, cargo_env)
