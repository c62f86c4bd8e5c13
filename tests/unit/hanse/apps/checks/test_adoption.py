"""What `hanse new --app` makes of code that is no app yet."""

from pathlib import Path

import pytest

from federation.apps import config, errors
from hanse.apps.checks import script_checks
from hanse.apps.packages import needs
from hanse.common.session.errors import Refused
from hanse.simulation.local import preflight, scenario
from tests.unit.hanse.apps.adopted_scripts import CLIENT, SERVER, create

COMPONENTS = '[tool.flwr.app.components]\nclientapp = "a:client"\n'


@pytest.mark.slow
def test_arguments_and_variables_are_filled_by_their_names(tmp_path: Path) -> None:
    server = (
        "p.add_argument('-r', '--num_rounds', default=7)\np.add_argument('--sites', default=3)\n"
        "p.add_argument('--lr', default=0.1)\nStrategy(min_available_clients=args.sites)\n"
    )
    client = (
        "import os\nfrom . import task\np.add_argument('--hospital-id', choices=[1, 2, 3], required=True)\n"
        "p.add_argument('--device', default='cpu')\n"
        "p.add_argument('data_dir')\np.add_argument('--model', required=True)\nos.getenv('NUM_CLIENTS')\n"
    )
    app, plan, notes = create(tmp_path, {"server.py": server + SERVER, "study/site.py": client + CLIENT})
    assert app.scripts is not None and app.scripts.server is not None
    assert app.scripts.server.text == "server.py --num_rounds {num-server-rounds} --sites {sites}"
    assert app.scripts.client.text == (
        "NUM_CLIENTS={num-partitions} -m study.site --hospital-id {partition-id+1} {data} --model {model}"
    )
    assert app.defaults == {"num-server-rounds": 7, "sites": 3, "model": ""}
    assert (len(plan.edges), plan.training.spec.clusters.minimum) == (3, 3)
    assert "give model a value" in notes
    assert (tmp_path / "mine/app/server.py").read_text() == server + SERVER


def test_a_required_number_without_a_default_stays_a_number(tmp_path: Path) -> None:
    server = "p.add_argument('--rounds', type=int, required=True)\np.add_argument('rate', type=float)\n"
    client = "import os, sys\nint(os.environ['EPOCHS'])\nint(os.getenv('BATCH'))\nfloat(sys.argv[2])\n"
    app, _, notes = create(tmp_path, {"server.py": server + SERVER, "client.py": client + CLIENT})
    assert app.defaults == {"num-server-rounds": 2, "rate": 0.1, "epochs": 2, "batch": 2, "argument-2": 0.1}
    assert config.merge(app.defaults, {"rate": 0.5})["rate"] == 0.5
    assert "rate a value" in notes


def test_the_projects_data_leave_the_app_and_reach_the_simulated_edges(tmp_path: Path) -> None:
    client = f"open(f'./tables/site{{n}}.csv')\nopen('out/x', 'w')\n{CLIENT}"
    files = {"server.py": SERVER, "client.py": client, "tables/site0.csv": "1", "out/.keep": ""}
    app, plan, _ = create(tmp_path, dict(files))
    assert app.scripts is not None and (app.data_at, app.scripts.directories) == ("tables", ("out",))
    assert not (tmp_path / "mine/app/tables/site0.csv").exists()
    volume = plan.edges[0].datasets[0].spec.volume.host_path
    assert volume is not None and (Path(volume.path) / "site0.csv").read_text() == "1"
    assert plan.data_directory is None


def test_a_frozen_list_keeps_the_apps_packages_and_loses_those_of_an_older_flower(tmp_path: Path) -> None:
    listed = "flwr[simulation]==1.5.0\r\ngrpcio==1.51.0\r\nnumpy==1.26.4  # used\r\nlifelines\r\n-e .\r\n"
    files = {"server.py": SERVER, "client.py": f"import numpy\n{CLIENT}"}
    app, _, notes = create(tmp_path, {**files, "requirements.txt": listed.encode("utf-8-sig")})
    assert app.dependencies == ("flwr", "numpy==1.26.4", "lifelines")
    assert "grpcio==1.51.0" in notes and "name no package: -e ." in notes


@pytest.mark.parametrize(
    ("listed", "want"),
    [
        ("numpy==1.24.3", "numpy<2"),
        ("NumPy ~= 1.21.0", "numpy<2"),
        ("numpy>=1.19,<1.26", "numpy<2"),
        ("numpy==1.26.4", "numpy==1.26.4"),
        ("numpy>=1.21", "numpy>=1.21"),
        ("numpy==2.1.3", "numpy==2.1.3"),
    ],
)
def test_numpy_keeps_the_major_version_for_which_the_other_packages_were_built(
    tmp_path: Path, listed: str, want: str
) -> None:
    files = {"server.py": SERVER, "client.py": f"import sklearn\n{CLIENT}"}
    app, _, notes = create(tmp_path, {**files, "requirements.txt": f"{listed}\nscikit_learn==1.2.2"})
    assert app.dependencies == ("flwr", want, "scikit_learn==1.2.2")
    assert (listed in notes) == (listed != want) and "also imports" not in notes


def test_imports_that_the_requirements_lack_are_named_and_not_installed(tmp_path: Path) -> None:
    files = {"server.py": SERVER, "client.py": f"import os, PIL, numpy, pandas, sklearn\n{CLIENT}"}
    app, _, notes = create(tmp_path, {**files, "requirements.txt": "pandas"})
    assert app.dependencies == ("flwr", "pandas")
    assert "also imports pillow, scikit-learn;" in notes


def test_openml_gets_a_bound_because_its_first_versions_cannot_be_built(tmp_path: Path) -> None:
    app, _, _ = create(tmp_path, {"server.py": SERVER, "client.py": f"import openml\n{CLIENT}"})
    assert app.dependencies == ("flwr", "openml>=0.15")


def test_a_variable_that_must_be_a_number_is_part_of_the_command_line(tmp_path: Path) -> None:
    server = "import os\nint(os.getenv('STEPS'))\nfloat(os.getenv('RATE', RATE))\nos.getenv('PASSWORD')\n"
    _, _, notes = create(tmp_path, {"server.py": server + SERVER, "client.py": CLIENT})
    assert 'server = "STEPS={steps} server.py"; give steps a value' in notes


def test_real_sites_are_asked_for_the_values_that_a_simulation_supplies(tmp_path: Path) -> None:
    client = "p.add_argument('--cid')\np.add_argument('data')\np.add_argument('rate')\n"
    create(tmp_path, {"server.py": SERVER, "client.py": client + CLIENT})
    assert (
        "needs partition-id; ask each owner"
        in script_checks.notes(tmp_path / "mine/app", {}, promises_privacy=False)[-1]
    )
    assert not script_checks.notes(tmp_path / "mine/app", promises_privacy=False)


def test_a_simulation_of_poetry_and_hydra_gets_its_packages_its_edges_and_a_warning(tmp_path: Path) -> None:
    files = {
        "pyproject.toml": '[tool.poetry.dependencies]\npython = "^3.8"\nhydra-core = "^1.3.2"\n',
        "main.py": "import flwr\nflwr.simulation.start_simulation(num_clients=cfg.pool)\n",
        "conf/base.yaml": "pool: 11  # clients\n",
    }
    app, plan, _ = create(tmp_path, dict(files))
    assert (app.dependencies, len(plan.edges)) == (("flwr", "hydra-core>=1.3.2,==1.*"), 11)
    assert (tmp_path / "mine/app/pyproject.original.toml").read_text() == files["pyproject.toml"]
    assert script_checks.notes(tmp_path / "mine/app", promises_privacy=False) == []
    assert "load all partitions" in script_checks.notes(tmp_path / "mine/app", {}, promises_privacy=False)[0]


@pytest.mark.parametrize(
    ("shared", "command"), [("nets/__init__.py", "-m parts.client"), ("parts/nets.py", "parts/client.py")]
)
def test_a_script_in_a_directory_runs_as_a_module_if_it_imports_from_the_root(
    tmp_path: Path, shared: str, command: str
) -> None:
    app, _, _ = create(
        tmp_path, {"server.py": SERVER, "parts/client.py": f"import nets\n{CLIENT}", shared: ""}
    )
    assert app.scripts is not None and app.scripts.client.text == command


def test_a_server_without_a_first_model_is_told_about_releases(tmp_path: Path) -> None:
    create(tmp_path, {"server.py": SERVER, "client.py": CLIENT})
    app = tmp_path / "mine/app"
    assert "initial_parameters" in script_checks.notes(app, {}, promises_privacy=False)[0]
    assert not script_checks.notes(app, {"model": {"from": {"training": "earlier"}}}, promises_privacy=False)
    (app / "server.py").write_text(f"{SERVER}FedAvg(initial_parameters=first)")
    assert not script_checks.notes(app, {}, promises_privacy=False)


def test_a_script_that_starts_all_processes_itself_is_refused_before_it_waits_for_them(
    tmp_path: Path,
) -> None:
    create(tmp_path, {"main.py": f"from multiprocessing import Process\nProcess().start()\n{SERVER}{CLIENT}"})
    with pytest.raises(errors.InvalidProject, match=r"main\.py starts the server and all clients itself"):
        script_checks.check(tmp_path / "mine/app", {})


def test_a_client_with_torch_is_told_that_it_may_not_resume_exactly(tmp_path: Path) -> None:
    create(tmp_path, {"server.py": SERVER, "client.py": f"import net\n{CLIENT}", "net.py": "import torch.nn"})
    (note,) = script_checks.notes(tmp_path / "mine/app", promises_privacy=False)
    assert "may not resume exactly" in note and "torch" in note


def test_what_flower_has_removed_is_named_with_its_line_and_replacement(tmp_path: Path) -> None:
    server = (
        "import flwr as fl\nfrom flwr.common.parameter import ndarrays_to_parameters\n"
        "def f(w: fl.common.Weights): ...\ns = fl.server.strategy.FedAvg(eval_fn=f)\n"
        "fl.server.start_server(config={'num_rounds': 3})\n"
    )
    _, _, notes = create(tmp_path, {"server.py": server, "client.py": CLIENT})
    advice = {line.split(":")[1]: line.partition("; ")[2] for line in notes.splitlines() if "removed" in line}
    assert advice == {
        "2": "use flwr.common.ndarrays_to_parameters",
        "3": "use flwr.common.NDArrays",
        "4": "use evaluate_fn, which takes (server_round, parameters, config)",
        "5": "use config=flwr.server.ServerConfig(num_rounds=...)",
    }


def test_components_that_nothing_names_are_found_in_src(tmp_path: Path) -> None:
    code = "import flwr\nhub = flwr.server.ServerApp()\nsite = flwr.client.ClientApp()\n"
    app, _, _ = create(tmp_path, {"src/study/apps.py": code})
    assert (app.server_app, app.client_app) == ("study.apps:hub", "study.apps:site")
    assert config.source_root(tmp_path / "mine/app", "study.apps:hub") == tmp_path / "mine/app/src"


def test_an_app_in_a_subdirectory_gets_the_supernodes_that_it_asks_for(tmp_path: Path) -> None:
    federations = (
        "[tool.flwr.federations]\ndefault = 'b'\na.options.num-supernodes = 9\nb.options.num-supernodes = 4"
    )
    app, plan, _ = create(tmp_path, {"fl/pyproject.toml": COMPONENTS + federations})
    assert (app.client_app, len(plan.edges)) == ("a:client", 4)


@pytest.mark.parametrize(
    ("files", "words"),
    [
        ({"a/pyproject.toml": COMPONENTS, "b/pyproject.toml": COMPONENTS}, "several apps; name one"),
        ({"study.ipynb": '{"cells": ["start_client()"]}'}, r"nbconvert --to python .*study\.ipynb"),
        ({"server.py": SERVER}, "calls start_client or start_simulation"),
    ],
)
def test_what_is_no_single_app_is_refused(tmp_path: Path, files: dict[str, str | bytes], words: str) -> None:
    with pytest.raises(Refused, match=words):
        create(tmp_path, files)
    assert not (tmp_path / "mine").exists()


def test_the_module_github_comes_from_pygithub(tmp_path: Path) -> None:
    _, _, notes = create(tmp_path, {"server.py": f"from github import Github\n{SERVER}", "client.py": CLIENT})
    assert "before the first run: flwr, pygithub" in notes


@pytest.mark.parametrize(
    "names",
    [
        ["client1.py", "client2.py", "client10.py"],
        ["client_a.py", "client_b.py"],
        ["site1/client.py", "site2/client.py"],
    ],
)
def test_numbered_scripts_get_an_edge_each(tmp_path: Path, names: list[str]) -> None:
    app, plan, _ = create(tmp_path, {"server.py": SERVER, **dict.fromkeys(names, CLIENT)})
    assert app.scripts is not None
    node_configs = [edge.datasets[0].spec.node_config for edge in plan.edges]
    assert [app.scripts.choose_client(node_config).text for node_config in node_configs] == names
    assert (
        "needs partition-id; ask each owner"
        in script_checks.notes(tmp_path / "mine/app", {}, promises_privacy=False)[-1]
    )
    with pytest.raises(errors.InvalidProject, match="this edge has none"):
        app.scripts.choose_client({})


@pytest.mark.parametrize(
    ("files", "words"),
    [
        ({"client.py": CLIENT, "rural_site.py": CLIENT}, "all edges run client.py, although rural_site.py"),
        ({"client.py": f"CLIENT_ID = 0\n{CLIENT}"}, "all edges run with CLIENT_ID = 0 (client.py:1)"),
        ({"client.py": f"open('rows.csv')\n{CLIENT}", "rows.csv": "1"}, "their data from the same folder"),
        ({"client.py": f"p.add_argument('csv_file')\n{CLIENT}"}, "with the same csv-file"),
        ({"client.py": f"site = input('Which?')\n{CLIENT}"}, "client.py:1 calls input()"),
    ],
)
def test_each_run_warns_if_all_edges_may_do_the_same(
    tmp_path: Path, files: dict[str, str | bytes], words: str
) -> None:
    _, plan, _ = create(tmp_path, {"server.py": SERVER, **files})
    assert any(words in note for note in preflight.notes(plan))


def test_edges_that_choose_their_file_by_number_get_no_warning(tmp_path: Path) -> None:
    client = f"import sys\nopen(f'data/{{sys.argv[1]}}.csv')\n{CLIENT}"
    _, plan, _ = create(tmp_path, {"server.py": SERVER, "client.py": client, "data/0.csv": "1"})
    assert not [note for note in preflight.notes(plan) if "same" in note]


def test_an_unknown_import_is_named_and_is_no_dependency(tmp_path: Path) -> None:
    app, _, notes = create(tmp_path, {"server.py": SERVER, "client.py": f"import labkit, pandas\n{CLIENT}"})
    assert app.dependencies == ("flwr", "pandas")
    assert "imports labkit, which Hanse does not know and does not fetch" in notes


@pytest.mark.parametrize("module", ["tests/helpers.py", "helpers.pyx", "lib/helpers/broken.py"])
def test_a_module_of_the_project_is_never_called_a_package(tmp_path: Path, module: str) -> None:
    files = {"server.py": SERVER, "client.py": f"import helpers\n{CLIENT}", module: "print 'Python 2'"}
    _, _, notes = create(tmp_path, dict(files))
    assert "helpers" not in notes
    assert script_checks.advise_on_own_module(tmp_path / "mine/app", "helpers")


def test_lines_that_fit_only_the_authors_machine_are_left_out_and_named(tmp_path: Path) -> None:
    listed = (
        "pypiwin32==223\nmkl-fft==1.3.1\npandas @ file:///opt/conda/conda-bld/pandas_1/work\n"
        "labkit @ file:///home/author/labkit\ntorch==2.6.0+cu118\nappnope; sys_platform == 'darwin'\n"
        "flwr-nightly==1.9.0.dev1\n"
    )
    files = {"server.py": SERVER, "client.py": f"import pandas, labkit\n{CLIENT}", "requirements.txt": listed}
    app, _, notes = create(tmp_path, dict(files))
    assert app.dependencies == ("flwr", "pandas", "torch==2.6.0", "appnope; sys_platform == 'darwin'")
    assert "author's machine: pypiwin32, mkl-fft, the path of pandas, labkit" in notes
    assert "leaves out flwr-nightly" in notes


def test_an_app_hears_of_removed_names_and_its_nightly_is_flower(tmp_path: Path) -> None:
    project = f'[project]\ndependencies = ["flwr_nightly[simulation]>1"]\n{COMPONENTS}'
    code = "import flwr\nflwr.common.Weights\nflwr.simulation.run_simulation()\n"
    _, _, notes = create(tmp_path, {"pyproject.toml": project, "a.py": code})
    assert "a.py:2: Flower has removed flwr.common.Weights" in notes and "place of flwr_nightly" in notes
    assert "a.py:3 calls run_simulation when it is imported" in notes
    assert not needs.read(tmp_path / "mine/app").requirements


def test_a_script_runs_in_the_directory_from_which_its_paths_exist(tmp_path: Path) -> None:
    client = f"open('../tables/a.csv')\n{CLIENT}"
    app, _, _ = create(tmp_path, {"hub/server.py": SERVER, "site/client.py": client, "tables/a.csv": "1"})
    assert app.scripts is not None and app.scripts.server is not None
    assert (app.scripts.server.text, app.scripts.client.text) == ("hub/server.py", "cd site && client.py")
    assert app.data_at == "tables"


@pytest.mark.parametrize(
    ("lines", "arguments"),
    [
        ("run(server_address='localhost:' + str(sys.argv[1]))", "8080"),
        (
            "port = int(sys.argv[1])\nprint(port)\naddress = f'hub:{port}'\nrun(server_address=address)",
            "8080",
        ),
        ("run(server_address=sys.argv[1], client=Client(int(sys.argv[2])))", "8080 {partition-id}"),
        ("number = int(sys.argv[1])\nload(number)\nrun(server_address=f'hub:{number}')", "{partition-id}"),
        ("p.add_argument('--port', required=True)\nrun(server_address=f'hub:{args.port}')", "--port 8080"),
    ],
)
def test_an_argument_for_the_address_is_not_the_edges_number(
    tmp_path: Path, lines: str, arguments: str
) -> None:
    client = f"import sys\nfrom flwr.client import start_client as run\n{lines}\n"
    app, _, _ = create(tmp_path, {"server.py": SERVER, "client.py": client})
    assert app.scripts is not None and app.scripts.client.text == f"client.py {arguments}"


def test_an_app_that_imports_an_unlisted_package_gets_a_note(tmp_path: Path) -> None:
    project = (
        f'[project]\nname = "a"\nversion = "1"\ndependencies = ["flwr", "torchvision>=0.20"]\n{COMPONENTS}'
    )
    code = "import json, numpy, PIL, sklearn, torch, task, odd_name\nfrom federation import pretrained\n"
    _, _, notes = create(tmp_path, {"pyproject.toml": project, "a.py": code, "task.py": "import pandas\n"})
    assert "the code also imports pandas, scikit-learn; add to `dependencies`" in notes
    assert "the code imports odd_name, which Hanse does not know" in notes


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ("np.random.default_rng()", ["main.py:2 calls np.random.default_rng() without a seed"]),
        ("np.random.laplace()", ["Hanse takes main.py:2 for a sign of privacy noise"]),
        ("np.random.default_rng(1)", []),
    ],
)
def test_a_simulation_is_warned_if_its_copies_draw_other_numbers(tmp_path: Path, code, expected) -> None:
    script = f"import flwr, numpy as np\n{code}\nflwr.simulation.start_simulation(num_clients=2)\n"
    create(tmp_path, {"main.py": script})
    assert [
        note.partition(",")[0] for note in script_checks.notes(tmp_path / "mine/app", promises_privacy=False)
    ] == expected


def test_a_simulation_is_warned_of_what_keeps_its_copies_from_sharing_a_seed(tmp_path: Path) -> None:
    _, plan, _ = create(
        tmp_path, {"main.py": "import flwr\nflwr.simulation.start_simulation(num_clients=2)\n"}
    )
    private = scenario.with_settings(plan, ['spec.privacy.differentialPrivacy.epsilon="3"'])
    assert "do not share a seed" not in " ".join(preflight.notes(plan))
    assert "do not share a seed" in " ".join(preflight.notes(private))


@pytest.mark.parametrize(
    ("lines", "arguments"),
    [
        ("p.add_argument('--partition', choices=['iid', 'noniid'])", ""),
        (
            "p.add_argument('--partition', choices=['iid', 'noniid'], required=True)",
            "--partition {partition}",
        ),
        ("p.add_argument('--partition', type=int, choices=range(10))", "--partition {partition-id}"),
        ("p.add_argument('--client_num', default=10)", "--client_num {num-partitions}"),
        ("p.add_argument('--client_num', help='Number of clients')", "--client_num {num-partitions}"),
        ("p.add_argument('--client_num', help='Number of the client')", "--client_num {partition-id}"),
        ("p.add_argument('client_num')\np.add_argument('cid')", "{num-partitions} {partition-id}"),
        ("n_clients = int(sys.argv[1])\nme = int(sys.argv[2])", "{num-partitions} {partition-id}"),
    ],
)
def test_only_a_clients_index_gets_the_partition_id(tmp_path: Path, lines: str, arguments: str) -> None:
    app, _, _ = create(tmp_path, {"server.py": SERVER, "client.py": f"import sys\n{lines}\n{CLIENT}"})
    assert app.scripts is not None and app.scripts.client.text == f"client.py {arguments}".strip()


def test_nobody_is_advised_to_install_ray(tmp_path: Path) -> None:
    app, _, notes = create(tmp_path, {"server.py": f"import ray\n{SERVER}", "client.py": CLIENT})
    assert "without Ray; remove that import" in notes and "if you know its package" not in notes
    assert "ray" not in app.dependencies


@pytest.mark.parametrize("line", ["flwr>=1.99", "flwr-nightly>=1.99.0.dev0"])
def test_a_newer_flower_is_kept_and_the_note_says_how_to_get_it(tmp_path: Path, line: str) -> None:
    app, _, notes = create(tmp_path, {"server.py": SERVER, "client.py": CLIENT, "requirements.txt": line})
    assert app.dependencies == (line,)
    assert "run `hanse app lock`" in notes
    assert "its own Flower" not in notes
