"""Types the tutorial of a study: from a file to the Word document, and on to a cluster and three machines."""

from __future__ import annotations

import base64
import io
import os
import re
import shlex
import shutil
import subprocess
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.apps.packages import locking
from hanse.simulation.lab import choose
from hanse.simulation.lab.bare import provider, system
from tests.cluster import manual
from tests.cluster.conftest import print_step
from tests.cluster.federation import conftest, trainings
from tests.cluster.federation.trainings import HUB, Clusters
from tests.process import machines

pytestmark = [pytest.mark.cluster, pytest.mark.full]

PAGE = "guide/study.md"
TEXT = (manual.ROOT / "docs" / PAGE).read_text("utf-8")
CLUSTER, MACHINES = "cleveland", ("budapest", "long-beach", "zurich")


def read_step(number: int) -> list[str]:
    (heading,) = re.findall(rf"^## ({number}\. .*)", TEXT, re.MULTILINE)
    return manual.blocks(PAGE, heading)


def read_document(report: Path) -> str:
    """Return the text of the Word document that a report's link saves."""
    (encoded,) = re.findall(r'base64,([^"]+)"[^>]*>Save study\.docx', report.read_text("utf-8"))
    with zipfile.ZipFile(io.BytesIO(base64.b64decode(encoded))) as document:
        return re.sub(r"(<[^>]+>)+", "|", document.read("word/document.xml").decode())


@pytest.fixture(scope="module")
def reader(tmp_path_factory: pytest.TempPathFactory) -> manual.Shell:
    """The data scientist's shell after the steps that need no cluster."""
    directory = tmp_path_factory.mktemp("reader")
    (directory / "simulations").symlink_to(manual.ROOT / "simulations")
    variables = {name: value for name, value in os.environ.items() if name != locking.AUTOMATIC}
    variables["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    shell = manual.Shell(
        directory, variables | {"XDG_STATE_HOME": str(directory / "state"), "COLUMNS": "200"}
    )
    printed = "".join(shell.type(block) for number in range(1, 7) for block in read_step(number))
    shown = "".join(re.findall(r"^```\n(.*?)^```$", TEXT, re.MULTILINE | re.DOTALL))
    assert not {*shown.splitlines()} - {*printed.splitlines()}, printed
    return shell


@pytest.fixture(scope="module")
def clusters(reader: manual.Shell, machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    yield from conftest.federated("study", (CLUSTER,), kubectl, conftest.REUSED_LAB, joins=False)


@pytest.fixture
def sites(
    bare: provider.Bare, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[dict[str, machines.Site]]:
    behind_nat = "nsenter", f"--net={system.NETNS / bare.node(CLUSTER).cluster.netns}"
    by_name = {name: machines.Site(tmp_path_factory.mktemp("m") / "m", behind_nat) for name in MACHINES}
    yield by_name
    for site in by_name.values():
        site.end()


@pytest.mark.promise("The tutorial of a study works as written, up to real sites with four commands each")
def test_a_study_goes_from_a_file_to_real_sites(
    reader: manual.Shell, clusters: Clusters, sites: dict[str, machines.Site], tmp_path: Path
) -> None:
    project, owners = reader.directory / "paper", (CLUSTER, *MACHINES)
    files = {name: project / f"handout/owners/{name}.yaml" for name in owners}
    steps = {name: re.findall(r"^#     (hanse .*)", files[name].read_text(), re.MULTILINE) for name in owners}
    start, approval, fetch = read_step(9)
    in_tutorial = [line.split()[1:3] for line in (*read_step(8)[0].splitlines(), approval)]
    assert in_tutorial == [line.split()[:2] for line in steps["zurich"]]

    def type_as(owner: str, line: str) -> str:
        print_step(owner, manual.without_secrets(line))
        if owner in sites:
            return sites[owner].hanse(*shlex.split(line)[1:])
        variables = reader.environment | {"KUBECONFIG": str(clusters.lab.kubeconfig(owner))}
        return manual.Shell(tmp_path, variables).type(f"{line} 2>&1")

    reader.type(f"export KUBECONFIG={clusters.lab.kubeconfig(HUB)}")
    for_cluster, *for_machines = reader.type(*read_step(7)).splitlines()
    type_as(CLUSTER, for_cluster)
    for site, line in zip(sites.values(), for_machines, strict=True):
        site.join(line.removeprefix("sudo hanse join --machine "))
    keys = {}
    for owner in owners:
        data = shutil.copytree(project / "edges" / owner / "data", tmp_path / owner)
        line = steps[owner][1].replace("DIRECTORY", str(data)).replace(" N", " 200")
        offered = type_as(owner, line.replace(files[owner].name, str(files[owner])))
        assert "warning" not in offered
        (keys[owner],) = re.findall(r"sha256:\w+", offered)
    for owner in owners:
        type_as(owner, re.sub(r"(\S+)=KEY", lambda entry: f"{entry[1]}={keys[entry[1]]}", steps[owner][2]))

    with reader.typing(start, stdout=subprocess.PIPE) as applying:
        for owner in owners:
            trainings.eventually(
                lambda owner=owner: applying.poll() or "lab/paper" in type_as(owner, "hanse approve"),
                f"request at {owner}",
            )
            assert applying.poll() is None, applying.communicate()
            review = type_as(owner, f"{steps[owner][3]} --yes")
            assert "Is heart disease more common in men" in review
            assert "Hanse's template study, unchanged" in review
            assert re.search(
                r"and \d+,\d{3} bytes in the [\d,]+ replies of a training", " ".join(review.split())
            ), review
        print_step("review", review)
        followed = applying.communicate()
        assert applying.returncode == 0, (followed, sites["zurich"].diagnostics())

    assert clusters.status("paper", "lab")["summary"]["clusters"] == "4/4"
    (simulated,) = reader.directory.glob("hanse-runs/paper-*/report.html")
    (real,) = re.findall(r"\S+\.html", reader.type(fetch))
    documents = [read_document(reader.directory / report) for report in (simulated, real)]
    odds_ratios = [re.search(r"\|Odds ratios\|(.*?)\|Forest plot\|", text)[1] for text in documents]
    assert "|4.05|2.69 to 6.09|" in odds_ratios[0]
    assert odds_ratios[1] == odds_ratios[0]
