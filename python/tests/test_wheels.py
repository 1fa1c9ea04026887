"""The two wheels, installed outside the checkout, run the README's first example without cargo."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from conftest import URL, run
from psycopg.conninfo import make_conninfo

ROOT = Path(__file__).parents[2]


def cargo_that_has_built(binary, directory):
    """A `cargo` that reports the binary under test as its build, because a release build takes many minutes."""
    cargo = shutil.which("cargo")
    metadata = json.loads(run(cargo, "metadata", "--no-deps", "--format-version=1"))
    [package] = [package for package in metadata["packages"] if package["name"] == "awa-cli"]
    [target] = [target for target in package["targets"] if target["kind"] == ["bin"]]
    copy = shutil.copy(binary, directory / "awa")
    artifact = {
        "reason": "compiler-artifact",
        "package_id": package["id"],
        "manifest_path": package["manifest_path"],
        "target": target,
        "profile": {"opt_level": "0", "debug_assertions": True, "overflow_checks": True, "test": False},
        "features": [],
        "filenames": [str(copy)],
        "executable": str(copy),
        "fresh": True,
    }
    script = directory / "cargo"
    script.write_text(f"#!/bin/sh\n[ \"$1\" = rustc ] || exec '{cargo}' \"$@\"\ncat <<'END'\n{json.dumps(artifact)}\nEND\n")
    script.chmod(0o755)
    return script


def test_the_wheels_run_the_first_example(connection, tmp_path):
    wheels, environment = tmp_path / "wheels", tmp_path / "environment"
    cargo = cargo_that_has_built(os.environ["AWA"], tmp_path)
    maturin = [str(Path(sys.executable).with_name("maturin")), "build", "--compression-method=stored"]
    where = ["--manifest-path", str(ROOT / "cli/Cargo.toml"), "--target-dir", str(tmp_path), "--out", str(wheels)]
    run("env", f"CARGO={cargo}", *maturin, *where)
    run(sys.executable, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", str(wheels), str(ROOT / "python"))
    run(sys.executable, "-m", "venv", "--without-pip", str(environment))
    python = str(environment / "bin/python")
    install = ["--python", python, "install", "--no-compile", "psycopg[binary]", *map(str, wheels.iterdir())]
    run(sys.executable, "-m", "pip", *install)

    connection.execute("create database from_wheels")
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/sh").symlink_to(shutil.which("sh"))
    env = {"PATH": f"{environment}/bin:{tmp_path}/bin", "DATABASE_URL": make_conninfo(URL, dbname="from_wheels")}
    (tmp_path / "tasks.py").write_text((ROOT / "python/README.md").read_text().split("```python\n")[1].split("```")[0])
    commands = "awa migrate && awa declare-queue mail && python tasks.py && python -m awa work tasks --drain"
    ended = subprocess.run(["sh", "-c", commands], cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert "1 completed" in ended.stdout and "ada@example.org" in ended.stderr, ended
