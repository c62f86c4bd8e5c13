"""A simulation on clusters gives an app the images that have what it depends on."""

from __future__ import annotations

import dataclasses
import pathlib

import pytest

from hanse.installation.distribution.images import targets
from hanse.simulation.clusters import objects
from hanse.simulation.local import scenario

SIMULATIONS = pathlib.Path(__file__).resolve().parents[4] / "simulations"
NAMES = {
    "client-torch": "localhost/hanse/client-torch:1",
    "aggregator-torch": "localhost/hanse/aggregator-torch:1",
}


TORCH, SKLEARN, TRANSFORMERS = targets.WITH_TORCH, targets.WITH_SKLEARN, targets.WITH_TRANSFORMERS


@pytest.mark.parametrize(
    ("name", "want"), [("hospitals", ()), ("digits-torch", TORCH), ("clinic-lora", TRANSFORMERS)]
)
def test_an_app_says_what_it_needs_in_its_pyproject(name: str, want: tuple[str, ...]) -> None:
    assert objects.images_for(scenario.read(SIMULATIONS / name)) == want


@pytest.mark.parametrize(
    ("requirement", "want"),
    [
        ("torch", TORCH),
        ("Torch >= 2", TORCH),
        ("torch[opt]>=2.6", TORCH),
        ("torchvision", ()),
        ("torch-geometric", ()),
        ("scikit-learn>=1.6", SKLEARN),
        ("scikit_learn", SKLEARN),
        ("pandas ~= 2.2", SKLEARN),
        ("pandas-stubs", ()),
        ("peft>=0.15", TRANSFORMERS),
        ("sentence-transformers", ()),
    ],
)
def test_what_images_a_dependency_needs(
    requirement: str, want: tuple[str, ...], tmp_path: pathlib.Path
) -> None:
    """A package whose name begins alike is another one."""
    (tmp_path / "pyproject.toml").write_text(f'[project]\ndependencies = ["flwr", "{requirement}"]\n')
    plan = scenario.read(SIMULATIONS / "hospitals")
    source = plan.training.spec.app.source.model_copy(update={"path": str(tmp_path)})
    app = plan.training.spec.app.model_copy(update={"source": source})
    spec = plan.training.spec.model_copy(update={"app": app})
    training = plan.training.model_copy(update={"spec": spec})
    assert objects.images_for(dataclasses.replace(plan, training=training)) == want


def test_the_training_names_them_unless_it_names_others() -> None:
    """Client and server each; without such images, neither."""
    plan = scenario.read(SIMULATIONS / "digits-torch")
    _, plain = objects.hub(plan)
    assert not any("image" in plain["spec"].get(part, {}) for part in ("client", "server"))
    _, training = objects.hub(plan, NAMES | {"client": "localhost/hanse/client:1"})
    assert training["spec"]["client"]["image"] == NAMES["client-torch"]
    assert training["spec"]["server"]["image"] == NAMES["aggregator-torch"]
    _, own = objects.hub(scenario.with_settings(plan, ["spec.server.image=r/x:1"]), NAMES)
    assert own["spec"]["server"]["image"] == "r/x:1"


@pytest.mark.parametrize(
    ("variables", "cache"),
    [
        ({"HOME": "{home}"}, ".cache/huggingface/hub"),
        ({"XDG_CACHE_HOME": "{home}/xdg"}, "xdg/huggingface/hub"),
        ({"HF_HOME": "{home}/hf"}, "hf/hub"),
        ({"HF_HUB_CACHE": "{home}/own", "HF_HOME": "{home}/hf"}, "own"),
    ],
)
def test_the_models_that_the_run_config_names_are_found(
    variables: dict[str, str], cache: str, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Where Hugging Face's libraries keep them; other models of the user are not taken."""
    monkeypatch.setenv("HOME", str(tmp_path))
    names = ("sentence-transformers--all-MiniLM-L6-v2", "org--other")
    for name in names:
        (tmp_path / cache / f"models--{name}" / "snapshots").mkdir(parents=True)
    plan = scenario.read(SIMULATIONS / "clinic-lora")
    where = {name: value.format(home=tmp_path) for name, value in variables.items()}
    assert objects.models_for(plan, where) == [tmp_path / cache / f"models--{names[0]}"]
    chosen = scenario.with_settings(plan, ["spec.app.runConfig.base-model=org/other"])
    assert objects.models_for(chosen, where) == [tmp_path / cache / f"models--{names[1]}"]
    assert objects.models_for(scenario.read(SIMULATIONS / "hospitals"), where) == []
