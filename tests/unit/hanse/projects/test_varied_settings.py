"""`hanse handout --vary`, as people type it."""

import pytest

from hanse.common.session.errors import Refused
from hanse.projects.handout import varied_settings

SETTINGS = {"lr": 0.01, "epochs": 1, "optimizer": "sgd", "augment": True, "num-server-rounds": 3}


@pytest.mark.parametrize("text", ["lr=0.001..0.1", "lr = 1e-3 .. .1", "spec.app.runConfig.lr=0.1..0.001"])
def test_a_range_has_decimal_bounds(text: str) -> None:
    varied = varied_settings.parse([text, "optimizer=adam, sgd,adam"], SETTINGS)
    assert [bounds.manifest() for bounds in varied["ranges"]] == [
        {"name": "lr", "minimum": "0.001", "maximum": "0.1"}
    ]
    assert varied["choices"][0].values == ("adam", "sgd")


@pytest.mark.parametrize(
    ("texts", "words"),
    [
        (["rate=1..2"], "no such setting"),
        (["epochs=1,2"], "want epochs=LOW..HIGH"),
        (["lr=0..inf"], "want lr=LOW..HIGH"),
        (["lr=nan..1"], "want lr=LOW..HIGH"),
        (["optimizer"], "want optimizer=A,B"),
        (["augment=true,false"], "a switch"),
        (["num-server-rounds=1..9"], "any number of rounds"),
        (["lr=1..2", "lr=3..4"], "twice"),
    ],
)
def test_a_mistake_gets_its_cause(texts: list[str], words: str) -> None:
    with pytest.raises(Refused, match=words):
        varied_settings.parse(texts, SETTINGS)


def test_rounds_under_another_name_are_refused() -> None:
    with pytest.raises(Refused, match="rename the setting"):
        varied_settings.parse(["num-rounds=1..30"], {"num-rounds": 2})
    assert varied_settings.parse(["warmup-rounds=1..3"], {"warmup-rounds": 2})["ranges"]
