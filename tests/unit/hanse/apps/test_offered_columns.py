"""An owner who offers a table hears whether it fits the model of the handout."""

import json
from pathlib import Path

import pytest

from federation.api import dataset
from hanse.apps.analytics import offered_columns

COLUMNS = {
    "label": "ill",
    "classes": ["no", "yes"],
    "numbers": {"height": [172, 10]},
    "texts": {"sex": ["f", "m"]},
}
HEIGHTS = [155 + row * 7 % 35 for row in range(60)]


def compare(place: Path, rows: list[str], run_config: dict, **fields: object) -> str:
    (place / "columns.json").write_text(json.dumps(COLUMNS))
    (place / "data").mkdir(exist_ok=True)
    (place / "data/rows.csv").write_text("\n".join(rows))
    annotations = offered_columns.annotate(
        place / "columns.json", {"person": "", "optional-inputs": ""} | run_config
    )
    spec = {"name": "d", "volume": {"hostPath": {"path": "/data"}}, "nodeConfig": {"data": "$(MOUNT_PATH)"}}
    spec |= {"columns": {"allow": ["height", "ill", "sex"]}, "declare": {"examples": 60}, **fields}
    return "".join(
        offered_columns.compare(annotations, dataset.EdgeDatasetSpec.model_validate(spec), place / "data")
    )


@pytest.mark.parametrize("fields", [{}, {"privacy": {"unit": "Record"}}], ids=["plain", "private"])
def test_the_owner_reads_all_differences_with_their_lines(tmp_path: Path, fields: dict) -> None:
    rows = [
        "bed,Height,ill",
        *(f"{'abcdefghijkl'[row % 12] * 2},{cm / 100},{'NY'[row % 2]}" for row, cm in enumerate(HEIGHTS)),
    ]
    lines = {"numbers": "Height", "values": "ill: N=no, Y=yes", "optional-inputs": "sex"}

    warning = compare(tmp_path, rows, {}, **fields)

    assert all(f'`{key}: "{value}"`' in warning for key, value in lines.items())
    assert "does not list are bed" in warning
    assert ("this edge will refuse" in warning) == (not fields)
    assert not compare(tmp_path, rows, lines | {"person": "none"}, **fields)


def test_a_fitting_table_gets_no_warning_and_a_broken_one_its_cause(tmp_path: Path) -> None:
    rows = [
        "height,sex,ill",
        *(f"{cm},{'fm'[row % 2]},{['no', 'yes'][row % 2]}" for row, cm in enumerate(HEIGHTS)),
    ]
    assert not compare(tmp_path, [*rows, ">200,m,no"], {})
    assert "no table has the column ill" in compare(tmp_path, ["height,sex,sick", *rows[1:]], {})
    assert "outside the directory" in compare(tmp_path, rows, {}, nodeConfig={"data": "$(MOUNT_PATH)/.."})
    assert "is damaged" in compare(tmp_path, rows, {"values": "ill"})
