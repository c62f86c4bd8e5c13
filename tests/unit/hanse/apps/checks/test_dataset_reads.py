"""The source proves that an app never takes its dataset's path, or the answer is unknown."""

import pytest

from hanse.apps.checks import dataset_reads

APP = """
import library
from flwr.clientapp import ClientApp
app = ClientApp(mods=[library.mod])
class Plain(library.Client): pass
class Own(library.Client):
    def __init__(self, context): self.number = context.node_id
def helper(context): return context.run_config["rate"]
@app.train()
def train(message, site):
    BODY
"""


def never_takes_path(body: str, source: str = APP, *, is_script: bool = False) -> bool:
    files = {"app.py": source.replace("BODY", body).encode(), "README.md": b"node_config ("}
    return dataset_reads.never_takes_path(files, ["data"], is_script=is_script)


@pytest.mark.parametrize(
    "body",
    [
        "pass",
        'library.load(site.node_config["partition-id"], site.node_config.get("size", 1))',
        'if "data" in site.node_config: pass',
        "helper(site), Own(site)",
    ],
)
def test_constant_keys_without_the_path_prove_it(body: str) -> None:
    assert never_takes_path(body)


@pytest.mark.parametrize(
    "body",
    [
        'site.node_config["data"]',
        'site.node_config.get("data")',
        "site.node_config[library.KEY]",
        "print(dict(site.node_config))",
        "settings = site.node_config",
        'getattr(site, "node_config")',
        "library.train(site)",
        "other = site; library.train(of=other)",
        "Plain(site)",
        "super().__init__(site)",
        "ClientApp(client_fn=library.make)",
        "app.evaluate()(library.evaluate)",
        "def (",
    ],
)
def test_any_other_way_to_the_path_is_unknown(body: str) -> None:
    assert not never_takes_path(body)


def test_a_client_app_from_a_library_is_unknown_and_a_script_needs_none() -> None:
    assert not never_takes_path("", "from library import app")
    assert never_takes_path("", "import flwr", is_script=True)
