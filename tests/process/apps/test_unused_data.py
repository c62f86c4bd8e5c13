"""An app that trains on other data than its edge's is noticed before owners get their files."""

import re
import signal

import pytest

from coordinator.models.training_view import Training
from federation.system import forkserver
from hanse.apps.partitions import recipes
from hanse.common.session.reporter import Reporter
from hanse.projects.scaffolding import example_images
from hanse.results import live_status
from tests.fakes import terminal
from tests.process.apps.own_data_app import APP, create_project

pytestmark = pytest.mark.process
SCRIPT = """import flwr, numpy

class Client(flwr.client.NumPyClient):
    def get_parameters(self, config):
        return [numpy.ones(2)]
    def fit(self, arrays, config):
        return arrays, 5, {}

strategy = flwr.server.strategy.FedAvg(fraction_evaluate=0)
flwr.simulation.start_simulation(client_fn=lambda cid: Client().to_client(), num_clients=2, strategy=strategy)
"""


def simulate(start, project, name, **options):
    run = start("simulate", project, "--pool", "--keep", project.parent / name, **options)
    assert run.wait() == 0, run.diagnostics()
    return run.stdout + run.stderr


def hand_out(project, name):
    result = terminal.hanse(
        "handout", project, "bern", "kiel", "--purpose", "A study", "--run", project.parent / name
    )
    assert result.exit_code == 0, result.output
    return result.output, (project / "handout/owners/kiel.yaml").read_text()


@pytest.mark.slow
def test_a_switch_to_public_data_is_named_and_the_advice_ends_it(tmp_path, start) -> None:
    project = create_project(tmp_path, f'{APP}load = lambda node_config: node_config["data-path"]\n')
    assert re.search(
        r"may not read its .* learn\.py:11.* also reads data-path", simulate(start, project, "public")
    )
    notes, owners_file = hand_out(project, "public")
    assert "may not read its" in notes and "partition" not in owners_file

    for site in project.glob("edges/*/site.yaml"):
        site.write_text(re.sub(r".*(partition-id|num-partitions):.*\n", "", site.read_text()))
    assert "its edge's dataset" not in simulate(start, project, "own")


@pytest.mark.slow
def test_a_handout_keeps_a_needed_key_and_warns_of_a_partitioner_and_a_missing_package(
    tmp_path, start
) -> None:
    source = re.sub(r"if .*node_config:", 'if IidPartitioner(context.node_config["partition-id"]) < 0:', APP)
    project = create_project(tmp_path, f"{source}import iniconfig\nIidPartitioner = int\n")
    simulate(start, project, "run")
    notes, owners_file = hand_out(project, "run")
    assert "partition-id: 1" in owners_file and "num-partitions" not in owners_file
    assert "learn.py:11 still has a partitioner" in notes and "iniconfig" in notes


@pytest.mark.slow
def test_a_script_without_its_data_is_reported_and_an_installed_tensorflow_is_not_imported(
    tmp_path, start
) -> None:
    (tmp_path / "site").mkdir()
    (tmp_path / "site/tensorflow.py").write_text("raise SystemExit('imported')")
    environment = {"PYTHONPATH": str(tmp_path / "site"), forkserver.VARIABLE: ""}
    output = simulate(start, create_project(tmp_path, SCRIPT), "run", environment=environment)
    assert "Pass {data} in the client's command" in output and "leave the pool" not in output


WRITES_CACHE = """directory = pathlib.Path(context.node_config["data"])
    assert type(context.node_config) is dict
    number = message.content["config"]["server-round"]
    if not (directory / "cache-5f3a.arrow").exists() or number == 3:
        (directory / "cache-5f3a.arrow").write_text(str(number))
    while number == 3 and (directory.parents[3] / "wait").exists():
        time.sleep(0.02)
    rows = [1]"""


@pytest.mark.slow
@pytest.mark.parametrize("ending", [signal.SIGINT, pytest.param(signal.SIGKILL, marks=pytest.mark.full)])
def test_a_cache_in_the_dataset_is_reported_and_does_not_block_a_resume(tmp_path, start, ending) -> None:
    source = "import pathlib, time\n" + re.sub(r"(?s)if .*np.uint8\)", WRITES_CACHE, APP).replace(
        "]), 1)", "]), 4)"
    )
    project, environment = create_project(tmp_path, source), {"XDG_STATE_HOME": str(tmp_path / "user")}
    caches = [edge / "data/cache-5f3a.arrow" for edge in project.glob("edges/*")]
    (tmp_path / "wait").touch()
    first = start("simulate", project, "--pool", environment=environment)
    first.until(lambda: any(cache.exists() and cache.read_text() == "3" for cache in caches), "round 3")
    (results,) = first.place.glob("hanse-runs/*")
    first.until(
        lambda: Training(live_status.read(results)["training"]).status.current_round == 3, "its status"
    )
    first.signal(ending)
    first.wait()
    (tmp_path / "wait").unlink()
    if ending == signal.SIGINT:
        assert "cache-5f3a.arrow" in first.stdout

    second = start("simulate", "--resume", results, "-o", "json", environment=environment)
    assert second.wait() == 0, second.diagnostics()
    assert second.report["datasetWrites"] == {"edge-1": ["cache-5f3a.arrow"], "edge-2": ["cache-5f3a.arrow"]}
    assert second.report["dataUse"] == {"used": [], "unused": [], "warning": ""}
    notes, _ = hand_out(project, results)
    assert "cache-5f3a.arrow" in notes and "read-only" in notes

    (project / "app/learn.py").write_text(source.replace('(directory / "cache', 'pathlib.Path("cache'))
    for cache in caches:
        cache.unlink()
    assert "read-only" not in simulate(start, project, "fixed", environment=environment)


def test_new_says_whether_the_app_reads_its_part_and_warns_of_a_download(tmp_path) -> None:
    (tmp_path / "app").mkdir()
    source = re.sub(r"(?s)if .*np.uint8\)", 'import datasets\n    rows = datasets.load_dataset("a/b")', APP)
    (tmp_path / "app/learn.py").write_text(source)
    (tmp_path / "images").mkdir()
    example_images.write(tmp_path / "images", 0)
    options = ("--app", tmp_path / "app", "--partition", tmp_path / "images", "--edges", 2)
    output = " ".join(terminal.hanse("new", tmp_path / "project", *options).output.split())
    assert "does not read it yet" in output and "no edge can download that" in output


@pytest.mark.slow
def test_new_parts_are_shuffled_and_a_stored_recipe_keeps_its_order(tmp_path) -> None:
    project = create_project(tmp_path, APP, rows=200_000)

    def read_ranks(directory):
        return [int(line.partition(",")[0]) for line in (directory / "data.csv").read_text().split()[1:]]

    def divide_again():
        recipes.load(project).divide(project, Reporter()).write([tmp_path, project])
        return read_ranks(tmp_path)

    ranks = read_ranks(project / "edges/edge-1/data")
    assert 0.45 < sum(rank < 100_000 for rank in ranks[-20_000:]) / 20_000 < 0.55
    assert divide_again() == ranks
    file = project / recipes.FILE
    file.write_text(file.read_text().replace("shuffle = true", ""))
    assert divide_again() == sorted(ranks)
