"""Write the generated files, or check that they are current.

gRPC stubs from federation/wire/hanse.proto, CRDs and parsed rules from federation/api, docs/reference from
the code that each page describes, charts from manifests, alerts and a dashboard from the metrics, the
example's packed app from simulations/hospitals. The check runs the same generators on a copy in a temporary
directory and compares, so it does not change the working tree. In CI it also requires a clean git tree.
"""

from __future__ import annotations

import argparse
import difflib
import os
import re
import runpy
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]

STUBS = "federation/wire/hanse.proto"
SCHEMAS = "federation/api/schemas/stored_schemas.json"
GENERATORS = (
    [
        sys.executable, "-m", "grpc_tools.protoc", "-I.",
        "--python_out=.", "--pyi_out=.", "--grpc_python_out=.", STUBS,
    ],
    [sys.executable, "-m", "federation.api.schemas.stored_schemas", SCHEMAS],
    [sys.executable, "-m", "federation.api.schemas.crds", "--output", "crds"],
    [sys.executable, str(ROOT / "tools/reference.py"), "docs/reference"],
    [sys.executable, str(ROOT / "tools/charts.py"), "charts"],
    [sys.executable, str(ROOT / "tools/monitoring.py"), "manifests/monitoring"],
)  # fmt: skip

# Files that hold what a command of Hanse prints.
PRINTED = {
    "simulations/hospitals/packed/training.yaml": "app manifests simulations/hospitals/training.yaml",
    "manifests/gitops/hub/app.yaml": (
        "app build simulations/hospitals/app --config-map hospitals-app -n cardiology"
    ),
}

# Hand-written files in which the tags of Hanse's images follow federation/system/version.py.
TAGGED = (
    "docs/guide/trainings.md",
    "examples/nightly-retraining.yaml",
    "manifests/edge/base/deployment.yaml",
    "manifests/gitops/jobs/argo-workflows.yaml",
    "manifests/gitops/jobs/model-reader.yaml",
    "manifests/gitops/jobs/retrain-weekly.yaml",
    "manifests/gitops/jobs/wait-for-model.yaml",
    "manifests/release/kustomization.yaml",
)
TAG = re.compile(r"(newTag: |hanse\.dev/version: |hanse/[a-z-]+:)\d+\.\d+\.\d+[\w.-]*")

# What the generators read and write: the packages, and the places of what they make.
NEEDED = (
    "coordinator",
    "edge_agent",
    "federation",
    "hanse",
    "manifests",
    "simulations",
    "crds",
    "docs",
    "examples",
    "requirements",
)
MADE = (
    "federation/wire/hanse_pb2*",
    "crds/*.yaml",
    SCHEMAS,
    "docs/reference/*.md",
    "docs/reference/api/*.md",
    "charts/**/*",
    "manifests/monitoring/*",
    *PRINTED,
    *TAGGED,
)
MEASURED = "docs/reference/benchmarks.md"  # by `make bench`


def generate(where: Path) -> None:
    """Run every generator with `where` as the repository's root; end with its message if one fails."""
    environment = dict(os.environ, PYTHONPATH=str(where))
    version = runpy.run_path(str(where / "federation/system/version.py"))["VERSION"]
    for file in TAGGED:
        (where / file).write_text(TAG.sub(rf"\g<1>{version}", (where / file).read_text("utf-8")), "utf-8")
    for command in GENERATORS:
        if subprocess.run(command, cwd=where, env=environment).returncode != 0:
            sys.exit(f"generating failed: {' '.join(command[1:])}")
    # An app may bring any protobuf that Flower allows. The stubs use only what all of these have.
    stubs = where / STUBS.replace(".proto", "_pb2.py")
    check = r"(?m)^from google.protobuf import runtime_version .*\n|^_runtime_version.Validate[^)]*\)\n"
    stubs.write_text(re.sub(check, "", stubs.read_text("utf-8")), "utf-8")
    for file, words in PRINTED.items():
        command = [sys.executable, "-m", "hanse.cli.main", *words.split()]
        done = subprocess.run(command, cwd=where, env=environment, stdout=subprocess.PIPE, encoding="utf-8")
        if done.returncode != 0:
            sys.exit(f"generating failed: hanse {words}")
        heading = f"# Made by `make generate`: what `hanse {words}` prints.\n"
        (where / file).parent.mkdir(exist_ok=True)
        (where / file).write_text(heading + done.stdout, encoding="utf-8")


def made(where: Path) -> dict[str, str]:
    """The generated files below `where`: path to text."""
    return {
        str(path.relative_to(where)): path.read_text(encoding="utf-8")
        for pattern in MADE
        for path in sorted(where.glob(pattern))
        if path.is_file() and path != where / MEASURED
    }


def check() -> int:
    """How many generated files are not current; says which and how they differ."""
    with tempfile.TemporaryDirectory(prefix="hanse-generate-") as temporary:
        copy = Path(temporary)
        for name in NEEDED:
            if (ROOT / name).is_dir():
                shutil.copytree(ROOT / name, copy / name, ignore=shutil.ignore_patterns("__pycache__"))
        for path in made(copy).keys() - TAGGED:
            (copy / path).unlink()
        generate(copy)
        want, have = made(copy), made(ROOT)
    stale = 0
    for path in sorted(want.keys() | have.keys()):
        if want.get(path) == have.get(path):
            continue
        stale += 1
        print(f"{path} is not current; run: make generate")
        lines = difflib.unified_diff(
            have.get(path, "").splitlines(),
            want.get(path, "").splitlines(),
            "checked in",
            "generated",
            lineterm="",
            n=1,
        )
        print("\n".join(list(lines)[:20]))
    return stale


def unclean() -> str:
    """What git says has changed since the commit, one line each; empty where there is no git."""
    if not (ROOT / ".git").exists() or shutil.which("git") is None:
        return ""
    return subprocess.run(["git", "status", "--porcelain"], cwd=ROOT, capture_output=True, text=True).stdout


def main() -> None:
    """Generate, or with --check compare."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--check", action="store_true", help="write nothing; fail if a file is not current")
    if not parser.parse_args().check:
        generate(ROOT)
        return
    if check():
        sys.exit(1)
    if os.environ.get("CI") in {"true", "1"} and (changes := unclean()):
        sys.exit(f"the tree is not clean:\n{changes}")
    print("Generated files are current.")


if __name__ == "__main__":
    main()
