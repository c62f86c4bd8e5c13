"""A command imports only what it needs, because users wait for each import."""

import os
import subprocess
import sys

import pytest
import typer.main
from typer import testing

from hanse.cli import root
from hanse.simulation.local import fork_servers

PRINT_MODULES = """
import atexit, sys
atexit.register(lambda: print("modules:", *sys.modules))
sys.argv[0] = "hanse"
from hanse.cli import main
main.main()
"""
PROGRAMS = {
    *(
        f"coordinator.{name}"
        for name in ("operator.controllers", "operator.planning", "aggregator", "tracker")
    ),
    *(f"edge_agent.{name}" for name in ("agent", "gate", "client", "policy")),
}
HEAVY = {"flwr", "numpy", "grpc", "kopf", "celpy", "matplotlib", "safetensors", *PROGRAMS}


def imported(*arguments, **variables):
    """Return what the command printed, and the modules that it imported."""
    command = [sys.executable, "-c", PRINT_MODULES, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, env=os.environ | variables)
    printed, _, modules = done.stdout.rpartition("modules:")
    assert "hanse.cli.root" in modules.split(), done.stderr
    return printed + done.stderr, set(modules.split())


@pytest.mark.parametrize(
    "arguments, variables",
    [
        (["--help"], {}),
        ([], {"_HANSE_COMPLETE": "complete_bash", "COMP_WORDS": "hanse tr", "COMP_CWORD": "1"}),
    ],
    ids=["help", "completion"],
)
def test_the_list_of_commands_imports_none_of_them(arguments, variables):
    printed, modules = imported(*arguments, **variables)
    assert "trainings" in printed
    assert not modules & {*HEAVY, "kubernetes", "aiohttp", "pydantic"}
    assert not modules & {f"hanse.cli.{entry.place.partition(':')[0]}" for entry in root.COMMANDS.values()}


@pytest.mark.slow
def test_the_list_of_trainings_imports_no_program_of_hub_or_edge(tmp_path):
    printed, modules = imported("trainings", "list", "--kubeconfig", str(tmp_path / "missing"))
    assert "no such file" in printed
    assert not modules & HEAVY


@pytest.mark.slow
def test_simulate_leaves_flower_to_the_fork_server():
    """The server can finish its own imports only after the command has read the manifests."""
    printed, modules = imported("simulate", "--help")
    assert "--sweep" in printed
    assert not modules & {"flwr", "numpy", "kopf", "matplotlib", "aiohttp"}


@pytest.mark.slow
def test_showing_an_audit_file_imports_nothing_that_only_clusters_need(tmp_path):
    (tmp_path / "audit.jsonl").touch()
    printed, modules = imported("audit", "show", str(tmp_path / "audit.jsonl"))
    assert "no such line" in printed
    assert not modules & {*HEAVY, "aiohttp", "federation.api.training"}


@pytest.mark.slow
def test_the_list_of_simulations_imports_nothing_that_only_clusters_need(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    printed, modules = imported("runs", "list")
    assert "there is no run" in printed
    assert not modules & {*HEAVY - {"safetensors"}, "aiohttp"}


def modules_after(*imports):
    program = f"import sys, {', '.join(imports)}; print(*sys.modules)"
    return set(subprocess.check_output([sys.executable, "-c", program], text=True).split())


def test_the_fork_server_starts_before_the_commands_larger_imports():
    assert not modules_after("hanse.cli.main", fork_servers.__name__) & {"asyncio", "pydantic", "structlog"}


@pytest.mark.slow
def test_the_fork_server_imports_nothing_that_only_clusters_need():
    modules = modules_after(*fork_servers.BEFORE_NUMPY, *fork_servers.WITH_NUMPY)
    assert not modules & {"aiohttp", "kopf", "kubernetes"}


def test_the_help_groups_the_commands_by_who_uses_them():
    text = testing.CliRunner().invoke(root.app, ["--help"]).stdout
    words = (
        "First steps",
        " new ",
        "For data scientists",
        " apply ",
        "For data owners",
        " join ",
        "For hub administrators",
    )
    assert [text.index(word) for word in words] == sorted(map(text.index, words))


def test_the_list_of_commands_has_the_first_paragraph_of_each_help():
    for name, command in typer.main.get_command(root.app).commands.items():
        assert root.COMMANDS[name].summary == " ".join(command.help.partition("\n\n")[0].split())
