"""What a reviewed trainer gets of a dataset."""

import json
from pathlib import Path

import pytest

from edge_agent.agent.datasets import offers
from edge_agent.parts import division_files, partitioning, person_lines, persons
from federation.api.owner_rules import dataset_privacy
from tests.fakes import trainers

PANDAS_FILE = Path(__file__).parents[2] / "golden" / "pandas-patients.parquet"


def persons_of(directory, files, request=None, **privacy):
    """Return the lines, the other files of the part, and the owner's notes."""
    for name, content in files.items():
        (directory / "data" / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / "data" / name).write_bytes(content)
    part = directory / "part"
    order = division_files.PartitionRequest(
        source=directory / "data",
        privacy=dataset_privacy.DatasetPrivacy(**privacy),
        secret="of this test",
        targets={0: part},
        is_for_trainer=True,
        **request or {},
    )
    notes = partitioning.divide(order).notes
    assert partitioning.divide(order.model_copy(update={"targets": {}})).notes == notes
    lines = list(map(json.loads, (part / person_lines.FILE).read_text().splitlines()))
    return lines, sorted(str(path.relative_to(part)) for path in part.rglob("[!.]*.*")), notes


def test_a_line_has_all_rows_and_files_of_one_person_and_nothing_of_others(tmp_path):
    files = {
        "a.csv": ";ID;Größe\n1;P-007;1,8\n2;12;1,6\n3;7.0;1,9\n;Total;5,3\n".encode(),
        "b.csv": b"id,dose\n7,20\n",
        "scans/7.png": b"scan",
        "codes.txt": b"shared",
    }
    privacy = {"record_key": "id", "person_folders": ("scans",), "shared_files": ("codes.txt",)}
    lines, others, notes = persons_of(tmp_path, files, **privacy)
    rows = [{"id": "P-007", "grösse": "1,8"}, {"id": "7.0", "grösse": "1,9"}, {"id": "7", "dose": "20"}]
    assert lines == [
        {"rows": rows, "files": ["scans/7.png"]},
        {"rows": [{"id": "12", "grösse": "1,6"}], "files": []},
    ]
    assert others == ["codes.txt", "scans/7.png"]
    assert notes.startswith("the trainer gets 2 persons")


def test_a_row_that_is_not_utf8_is_skipped_and_keeps_its_person(tmp_path):
    table = "id,town\nMüller,Győr\n".encode() + "Müller,Győr\n".encode("cp1250") + b"Roth,Ulm\n"
    lines, _, notes = persons_of(tmp_path, {"a.csv": table}, record_key="id")
    assert [line["rows"] for line in lines] == [
        [{"id": "Müller", "town": "Győr"}],
        [{"id": "Roth", "town": "Ulm"}],
    ]
    assert "skip the rows that are not UTF-8, such as line 3" in notes


def count_persons(directory, keys, **request):
    table = "id;age\n" + "".join(f"{key};50\n" for key in keys)
    lines, _, notes = persons_of(directory, {"a.csv": table.encode()}, request, record_key="id")
    return len(lines), notes


@pytest.mark.parametrize("form", ["{}", "P-{:05}", "{}.0", "2020-{:04}", "{}-a"])
def test_numbered_persons_stay_apart(tmp_path, form):
    keys = map(form.format, range(1200))
    assert count_persons(tmp_path, keys, declared_persons=1200) == (1200, "the trainer gets 1,200 persons")


@pytest.mark.parametrize(
    "keys", [("1020", "P-01020", "1020.0", "1,020", "1.020,00", "10-20"), ("Müller, Anna", "anna mueller")]
)
def test_the_spellings_of_a_key_are_one_person(tmp_path, keys):
    assert count_persons(tmp_path, keys, declared_persons=1)[0] == 1


@pytest.mark.parametrize("keys", [("2020-7", "2020-007"), ("7", "7.000"), ("1.10", "1.1"), ("7_0", "P7")])
def test_keys_that_may_be_one_person_never_count_twice(tmp_path, keys):
    with pytest.raises(persons.NotDivisible, match="may be one person or two"):
        count_persons(tmp_path, keys)


def test_persons_who_differ_only_in_letters_are_refused(tmp_path):
    keys = [f"{ward}{number}" for ward in "AB" for number in range(1, 51)]
    with pytest.raises(persons.NotDivisible, match="100 different keys count as 50 persons"):
        count_persons(tmp_path, keys, declared_persons=100)
    assert "A1 and B1 as one" in count_persons(tmp_path, keys, declared_persons=50)[1]


def test_a_training_of_0_7_0_keeps_its_division_and_the_owner_reads_why(tmp_path):
    count, notes = count_persons(tmp_path, ("12", "102", "13"), declared_persons=3, ignores_zeros=True)
    assert count == 2 and "12 and 102 as one" in notes


def test_without_a_key_each_row_of_each_table_is_a_person(tmp_path):
    files = {"a.csv": b"5,6\n5,6\n", "b.csv": b"7,8\n"}
    lines, _, _ = persons_of(tmp_path, files, unit="Record", header_lines=0)
    assert [line["rows"] for line in lines] == [[{"1": "5", "2": "6"}]] * 2 + [[{"1": "7", "2": "8"}]]


def test_the_cells_of_a_parquet_file_are_texts_without_the_index(tmp_path):
    lines, _, _ = persons_of(tmp_path, {"a.parquet": PANDAS_FILE.read_bytes()}, unit="Record")
    assert len(lines) > 5
    for (row,) in (line["rows"] for line in lines):
        assert row
        assert all(isinstance(cell, str) and "__index" not in name for name, cell in row.items())


def test_only_a_trusted_app_is_told_to_return_sums():
    offer = offers.Offer("rows", node_config={"hanse.steps": 10**9, "data": "$(MOUNT_PATH)"})
    untrusted = offers.adapt_to_training(
        offer, trainers.decided({"name": "any-app"}).privacy, demands_masks=False
    )
    assert untrusted == offers.Offer("rows", node_config={**offer.node_config, "hanse.private": True})
    terms = trainers.decided(trainers.RULE).privacy
    trusted = offers.adapt_to_training(offer, terms, demands_masks=False)
    assert trusted.protection == terms
    assert offers.node_config(trusted, Path("/data")) == {
        "data": "/data",
        "hanse.persons": "/data/.hanse-persons.jsonl",
        "hanse.private": True,
        "hanse.steps": 65536,
        "hanse.metrics": '{"accuracy": [0.0, 1.0]}',
    }


def test_the_refusal_of_pseudonyms_names_the_field_that_accepts_them(tmp_path):
    keys = ["12ab34cd", "ab12cd34", "1234abcd", "1234ABCD", "12e34567", "00001234"]
    files = {"a.csv": ("id,age\n" + "".join(f"{key},50\n {key} ,51\n" for key in keys)).encode()}
    with pytest.raises(ValueError, match=r"set spec\.privacy\.keys: Exact"):
        persons_of(tmp_path, files, {"declared_persons": 6}, record_key="id")
    lines, _, notes = persons_of(tmp_path, files, {"declared_persons": 6}, record_key="id", keys="Exact")
    assert [len(line["rows"]) for line in lines] == [2] * 6 and notes == "the trainer gets 6 persons"


def divide_exactly(directory, keys, declared, *, is_for_trainer=True, mode="Exact"):
    (directory / "a.csv").write_text("id,age\n" + "".join(f"{key},50\n" for key in keys))
    order = division_files.PartitionRequest(
        source=directory,
        privacy=dataset_privacy.DatasetPrivacy(record_key="id", keys=mode),
        secret="of this test",
        is_for_trainer=is_for_trainer,
        declared_persons=declared,
    )
    return partitioning.divide(order).notes


@pytest.mark.parametrize("is_for_trainer", [True, False])
@pytest.mark.parametrize("second", ["{}.0", "P-{}", "00{}"])
def test_exact_keys_are_refused_if_the_declared_count_shows_two_spellings(tmp_path, is_for_trainer, second):
    keys = [spelling.format(number) for number in range(411, 524) for spelling in ("{}", second)]
    with pytest.raises(
        persons.NotDivisible, match=r"226 keys .* declares 100, and there are 113 if"
    ) as refusal:
        divide_exactly(tmp_path, keys, 100, is_for_trainer=is_for_trainer)
    assert f"411 and {second.format(411)} are one person; remove spec.privacy.keys" in str(refusal.value)
    without_field = divide_exactly(tmp_path, keys, 100, is_for_trainer=is_for_trainer, mode=None)
    assert ("gets 113 persons" in without_field) == is_for_trainer
    as_different_persons = divide_exactly(tmp_path, keys, 230, is_for_trainer=is_for_trainer)
    assert ("gets 226 persons" in as_different_persons) == is_for_trainer


@pytest.mark.parametrize(
    ("doubled", "declared", "is_refused"),
    [(20, 100, False), (21, 100, True), (0, 50, False), (10, 90, False), (11, 90, True), (99, None, False)],
)
def test_exact_keys_allow_a_rounded_count_and_report_a_few_floats(tmp_path, doubled, declared, is_refused):
    keys = ["99.0", *range(99), *(f"{number}.0" for number in range(doubled))]
    if is_refused:
        with pytest.raises(persons.NotDivisible, match=r"keys such as 0 and 0\.0 are one person"):
            divide_exactly(tmp_path, keys, declared)
    else:
        notes = divide_exactly(tmp_path, keys, declared)
        assert (f"0 and 0.0 count as two persons ({doubled} in all)" in notes) == bool(doubled)


@pytest.mark.parametrize(("keys", "empty_parts"), [(None, 3), ("Exact", 0)])
def test_exact_keys_also_spread_persons_over_parts(tmp_path, keys, empty_parts):
    (tmp_path / "a.csv").write_text("id,age\n" + "".join(f"{'x' * length}7,50\n" for length in range(60)))
    privacy = dataset_privacy.DatasetPrivacy(record_key="id", parts=4, keys=keys)
    order = division_files.PartitionRequest(source=tmp_path, privacy=privacy, secret="of this test")
    assert partitioning.divide(order).empty_parts == empty_parts
