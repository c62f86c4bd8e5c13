"""Dividing a private dataset: no part depends on a person of another part."""

import datetime as dt
import gzip
import hashlib
import json
import random
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from arro3 import core, io

from edge_agent.parts import division_files, partitioning, persons
from federation.api.owner_rules import dataset_privacy
from tests.fakes import parquet_samples, saved_tables
from tests.unit.edge_agent.divided_programs import PARTS, divided

PANDAS_FILE = Path(__file__).parents[2] / "golden" / "pandas-patients.parquet"


@pytest.mark.parametrize(
    "spellings",
    [
        ["1007", "001007", "1007.0", "1,007", " P-1007 ", "p_01007", "'1007", "\uff11007"],
        ["Müller, Anna", "anna mueller", "ANNA  MULLER", "Anna Mu\u0308ller"],
    ],
)
def test_spellings_of_a_key_are_one_person(spellings):
    assert len(set(map(persons.canonical, spellings))) == 1


def clinic(directory: Path, patients: list[int]) -> dict[str, str | bytes]:
    directory.mkdir()
    names = core.Array([f"name of {patient}" for patient in patients], core.DataType.string())
    categories = core.DataType.dictionary(core.DataType.int32(), core.DataType.string())
    columns = {
        "ID": core.Array(list(map(float, patients)), core.DataType.float64()),
        "name": names.cast(categories),
        "__index_level_0__": core.Array(list(range(len(patients))), core.DataType.int64()),
    }
    io.write_parquet(
        core.Table.from_pydict(columns, metadata={"rows": str(len(patients))}), directory / "lab"
    )
    visits = "".join(f"P-{patient:04};{patient * visit}\r\n" for visit in (1, 2) for patient in patients)
    return {
        "visits.csv": f"{len(patients)} patients\r\n\r\nId;cost\r\n{visits}Total;{3 * sum(patients)}\r\n",
        "lab.parquet": (directory / "lab").read_bytes(),
        "codes/icd.json": "{}",
        ".index": str(patients),
        **{f"scans/ill/patient_{patient}/1.png": str(patient) for patient in patients},
        **{f"voices/{patient}.mp3": str(patient) for patient in patients},
        **{f"diaries/{patient}.csv": f"id,mood\n{patient},3\n" for patient in patients},
    }


@pytest.mark.parametrize("seed", range(4))
def test_a_person_in_several_files_changes_exactly_one_part(tmp_path, seed):
    patients = random.Random(seed).sample(range(1, 3000), 15)
    settings = {"record_key": "id", "person_folders": ("scans/*", "voices"), "shared_files": ("codes",)}
    with_person, without = (
        divided(tmp_path / name, clinic(tmp_path / name, present), named=("lab.parquet",), **settings)
        for name, present in (("with", patients), ("without", patients[1:]))
    )
    assert sum(before != after for before, after in zip(with_person, without, strict=True)) == 1
    assert all("codes/icd.json" in files for files in without)
    tables = [
        io.read_parquet(tmp_path / "with" / str(part) / "lab.parquet").read_all() for part in range(PARTS)
    ]
    assert sorted(key for table in tables for key in table["ID"].to_pylist()) == sorted(patients)


@pytest.mark.parametrize("seed", range(24))
def test_parts_keep_the_format_and_have_each_row_once(tmp_path, seed):
    rng = random.Random(seed)
    separator, end = rng.choice(",;\t|"), rng.choice(["\n", "\r\n", "\r"])
    encoding = rng.choice(["utf-8", "utf-8-sig", "cp1252", "cp1250"])
    name, pack, unpack = rng.choice([("t.csv", bytes, bytes), ("t.csv.gz", gzip.compress, gzip.decompress)])
    header = separator.join(["Größe", '"Patient ID"', "note"]) + end
    notes = ["é", f'"a{separator}b"', f'"two{end}lines"', ""]
    rows = [separator.join([str(150 + row), str(row % 9), rng.choice(notes)]) + end for row in range(30)]
    content = pack((header + "".join(row + end * rng.randrange(2) for row in rows)).encode(encoding))
    parts = divided(tmp_path, {name: content}, named=(name,), record_key=rng.choice(["patient id", None]))
    texts = [unpack(files[name]).decode(encoding) for files in parts]
    assert all(text == header + "".join(row for row in rows if row in text) for text in texts)
    assert all(sum(row in text for text in texts) == 1 for row in rows)


def test_the_content_of_a_record_does_not_choose_its_part(tmp_path):
    rows = "".join(f"{age},1\n" for age in range(40, 60))
    before = divided(tmp_path / "a", {"t.csv": f"age,ill\n30,0\n{rows}"})
    after = divided(tmp_path / "b", {"t.csv": f"age,ill\n99,1\n{rows}"})
    assert sum(old != new for old, new in zip(before, after, strict=True)) == 1


@pytest.mark.parametrize(
    ("files", "settings", "cause"),
    [
        ({"t.csv": "id,x\n1,2\n,3\n"}, {"record_key": "id"}, "t.csv, line 3, column id: .* key is missing"),
        ({"t.csv": "id,x\n1.23457E+11,2\n"}, {"record_key": "id"}, "spreadsheet has rounded"),
        ({"t.csv": "nr,x\n1,2\n"}, {"record_key": "id"}, "has no column id"),
        ({"t.csv": "id,id\n1,2\n"}, {"record_key": "id"}, "two columns id"),
        ({"t.csv": "x,id\na,1\nb,c,2\n"}, {"record_key": "id"}, "3 values for 2 columns"),
        ({"t.csv": "anna,ill,61\nbert,well,50\n"}, {}, "may be a record"),
        ({"t.csv": "female,smoker\nmale,never\n"}, {}, "line 1 may be a record.*headerLines to 1"),
        ({"t.csv": "<20,f\n300,m\n"}, {}, "may be a record"),
        ({"t.csv": "refused,f\n300,f\n"}, {}, "may be a record"),
        ({"t.csv": "Two patients\nage,ill\n61,1\n50,0\n"}, {}, "set spec.privacy.headerLines"),
        ({"t.csv": "age,mass\nyears,kg\n61,70\n50,80\n"}, {}, "line 2 .* may be units"),
        ({"t.csv": "1,2\nid,x\n3,4\n"}, {"record_key": "id"}, "line 1 is above the header"),
        ({"t.csv": "id,x\n1,5'1\"\n2,3\n3,6'2\"\n"}, {"record_key": "id"}, "line 2: a quote is not closed"),
        ({"t.csv": "name,age\na,60\nb,50\nMean,55\n"}, {}, "line 4 may have totals"),
        ({"t.csv": "a,b\n1,2\n"}, {"header_lines": 3}, "no record of t.csv ends in line 3"),
        ({"x.csv": "age\n1\n2\n", "y.csv": "ill\n1\n0\n"}, {}, "x.csv and y.csv have equally many rows"),
        ({"a.csv": "age\n1\n2\n", "b.csv": "age\n1\n2\n"}, {}, "may be the same persons"),
        ({"t.csv": "a,b\n1,2\n3,4\n", "t.tsv": "a\tb\n1\t2\n3\t4\n"}, {}, "may be the same persons"),
        ({"t.csv": b"PK\x03\x04"}, {}, "t.csv is not text"),
        ({"t.csv": "a,b\n1,2\n".encode("utf-16")}, {}, "t.csv, line 1: the text is not UTF-8; save it"),
        ({"t.csv.gz": b"\x1f\x8b\x08"}, {}, "damaged or incomplete"),
        ({"t.parquet": "a,b\n1,2\n"}, {}, "not a Parquet file"),
        ({"all.npz": "x"}, {}, "all.npz is not a CSV or Parquet file"),
        ({"t.csv": "a,b\n1,2\n"}, {"person_folders": ("scans",)}, "name their column"),
        ({"t.csv": "a,b\n1,2\n"}, {"shared_files": ("*",)}, "no records"),
        ({"t.csv": "a,b\n1,2\n"}, {"digest": "of other rows"}, "has changed during the training"),
    ],
)
def test_data_whose_person_is_unclear_are_refused_with_the_cause(tmp_path, files, settings, cause):
    with pytest.raises(persons.NotDivisible, match=cause):
        divided(tmp_path, files, **settings)


@pytest.mark.parametrize(
    ("header", "row", "settings"),
    [
        ("Ward 3\nid,mass\n-,kg\n", "{0},7{0}\n", {"record_key": "id", "header_lines": 3}),
        ("note\n", "fever; day {0}\n", {"header_lines": 1}),
        ("\ufeff", "male,case {0}\n", {"header_lines": 0}),
        ("sep=;\nid;a,b,c\n", "{0};1\n", {"record_key": "id"}),
        ("id  mass\n", "{0}   7{0}\n", {"record_key": "id"}),
        ('"id" "mass"\n', '"row {0}" {0} 70\n', {"record_key": "id"}),
        ("id,viral load,sex\n", "P-{0},<20,f\n", {"record_key": "id"}),
        ("Unnamed: 0,mass\n", "{0},70\n", {"record_key": "Unnamed: 0"}),
        ("kind,id\n", "average,{0}\n", {"record_key": "id"}),
    ],
)
def test_each_part_has_the_header_and_its_own_rows(tmp_path, header, row, settings):
    rows = [row.format(number) for number in range(11, 20)]
    parts = divided(tmp_path, {"t.csv": header + "".join(rows)}, named=("t.csv",), **settings)
    texts = [files["t.csv"].decode() for files in parts]
    assert all(text == header + "".join(row for row in rows if row in text) for text in texts)
    assert all(sum(row in text for text in texts) == 1 for row in rows)


def test_tables_without_a_key_share_no_assignment(tmp_path):
    rows = ["age\n", *(f"{age}\n" for age in range(60))]
    parts = divided(tmp_path, {"test.csv": "".join(rows), "train.csv": "".join(rows[:-1])})
    assert not any(files["test.csv"].startswith(files["train.csv"]) for files in parts)


def test_a_running_training_of_release_0_2_0_keeps_its_division(tmp_path):
    table = "age\n" + "".join(f"{number}\n" for number in range(20))
    digest = hashlib.sha256(hashlib.sha256(table.encode()).digest()).hexdigest()
    for part, files in enumerate(divided(tmp_path, {"t.csv": table}, digest=digest)):
        numbers = files["t.csv"].decode().split()[1:]
        assert {persons.part_of(number, b"of this test", PARTS) for number in numbers} == {part}


def test_the_owner_reads_what_was_left_out_or_changed(tmp_path):
    (tmp_path / "t.csv").write_text("2 patients\n,id,cost\n0,7,1\n1,8,2\n,Total,3\n")
    privacy = dataset_privacy.DatasetPrivacy(record_key="id")
    assert partitioning.divide(
        division_files.PartitionRequest(source=tmp_path, privacy=privacy, secret="s")
    ).notes.split("; ") == [
        "t.csv: the lines above the header are emptied",
        "t.csv: its totals are left out",
        "t.csv: each part renumbers its rows",
    ]


def test_parquet_parts_keep_the_index_and_the_ordered_categories_of_pandas(tmp_path):
    """pandas 3.1 wrote the file: patients p1 to p40 as the index, and attrs with the mean age."""
    source = io.read_parquet(PANDAS_FILE).read_all()
    stages = dict(zip(source["patient"].to_pylist(), source["stage"].to_pylist(), strict=True))
    for part, files in enumerate(divided(tmp_path, {"t.pq": PANDAS_FILE.read_bytes()}, record_key="patient")):
        (batch,) = io.read_parquet(tmp_path / str(part) / "t.pq")
        assert core.dictionary_dictionary(batch["stage"]).to_pylist() == ["low", "middle", "high", "unused"]
        assert batch["stage"].to_pylist() == [stages.pop(patient) for patient in batch["patient"].to_pylist()]
        described = json.loads(batch.schema.metadata[b"pandas"])
        assert described["index_columns"] == ["patient"]
        assert described["columns"][0]["metadata"] == {"num_categories": 4, "ordered": True}
        assert b"mean age" not in files["t.pq"]
        assert (b"rare disease" in files["t.pq"]) == ("p1" in batch["patient"].to_pylist())
    assert not stages


@pytest.mark.parametrize(
    ("key", "by_default", "with_exact_keys"),
    [
        ("double", "334132113303", "223132224443"),
        ("float", "333041320024", "332430301331"),
        ("timestamp", "001110110141", "214234341400"),
        ("zoned", "021420433322", "134311002102"),
        ("uuid", "302222414120", "434410410321"),
    ],
)
def test_parquet_keys_reach_the_same_parts_as_in_release_0_12_0(tmp_path, key, by_default, with_exact_keys):
    """Each digit is the part to which 0.12.0 has sent that row of the file."""
    files = {"t.parquet": PANDAS_FILE.with_name("person-keys.parquet").read_bytes()}
    for name, keys, expected in (("a", {}, by_default), ("b", {"keys": "Exact"}, with_exact_keys)):
        divided(tmp_path / name, files, named=("t.parquet",), record_key=key, **keys)
        parts = [pq.read_table(tmp_path / name / str(part) / "t.parquet") for part in range(PARTS)]
        part_of_row = {row: part for part, table in enumerate(parts) for row in table["row"].to_pylist()}
        assert "".join(str(part_of_row[row]) for row in range(12)) == expected


def write_diagnoses(patients: list[int], group_rows: int) -> bytes:
    """Return a file in which each patient has their own category, also inside each kind of nested column."""
    texts = pa.array([f"disease {patient}." for patient in patients])
    encoded, offsets = texts.dictionary_encode(), pa.array(range(len(patients) + 1), pa.int32())
    columns = {
        "id": patients,
        "category": encoded,
        "bytes": texts.cast(pa.binary()).dictionary_encode(),
        "view": texts.cast(pa.string_view()),
        "list": pa.ListArray.from_arrays(offsets, encoded),
        "large list": pa.LargeListArray.from_arrays(offsets.cast(pa.int64()), encoded),
        "pair": pa.FixedSizeListArray.from_arrays(encoded, 1),
        "list view": pa.ListViewArray.from_arrays(offsets[:-1], [1] * len(patients), encoded),
        "struct": pa.StructArray.from_arrays([encoded], ["name"]),
        "map": pa.MapArray.from_arrays(offsets, texts, encoded),
    }
    stream = pa.BufferOutputStream()
    pq.write_table(pa.table(columns), stream, row_group_size=group_rows)
    return stream.getvalue().to_pybytes()


@pytest.mark.parametrize("group_rows", [4, 100])
def test_a_parquet_part_has_no_category_of_another_part_even_in_nested_columns(tmp_path, group_rows):
    patients = list(range(11, 41))
    everyone, without_first = (
        divided(tmp_path / name, {"t.pq": write_diagnoses(present, group_rows)}, record_key="id")
        for name, present in (("a", patients), ("b", patients[1:]))
    )
    assert sum(files != others for files, others in zip(everyone, without_first, strict=True)) == 1
    rows = [row for part in range(PARTS) for row in pq.read_table(tmp_path / f"a/{part}/t.pq").to_pylist()]
    whole = pq.read_table(pa.BufferReader(write_diagnoses(patients, len(patients))))
    assert sorted(rows, key=lambda row: row["id"]) == whole.to_pylist()


def write_stages(path: Path, *lists: list[str]) -> bytes:
    """Write one row group of ten patients for each list of ordered categories. All have the stage `low`."""
    column = {"field_name": "stage", "pandas_type": "categorical", "metadata": {"ordered": True}}
    kind = pa.dictionary(pa.int8(), pa.string(), ordered=True)
    schema = pa.schema({"stage": kind}, {"pandas": json.dumps({"columns": [column]})})
    with pq.ParquetWriter(path, schema) as writer:
        for categories in lists:
            codes = pa.array([categories.index("low")] * 10, pa.int8())
            writer.write(pa.table([pa.DictionaryArray.from_arrays(codes, categories, ordered=True)], schema))
    return path.read_bytes()


def test_ordered_categories_are_kept_only_if_all_row_groups_agree(tmp_path):
    stages = ["none", "low", "high"]
    divided(tmp_path / "a", {"t.pq": write_stages(tmp_path / "t", stages, stages)})
    for part in (tmp_path / "a").glob("[0-9]/t.pq"):
        (column,) = pq.read_table(part)["stage"].chunks
        assert (column.type.ordered, column.dictionary.to_pylist()) == (True, stages)
    with pytest.raises(persons.NotDivisible, match="the order of its categories cannot be read"):
        divided(tmp_path / "b", {"t.pq": write_stages(tmp_path / "t", stages, ["low", "rare"])})


@pytest.mark.parametrize("write", parquet_samples.DIVISIBLE)
def test_parquet_parts_have_the_values_and_types_of_unusual_columns(tmp_path, write):
    source = write(tmp_path / "t")
    divided(tmp_path, {"t.pq": (tmp_path / "t").read_bytes()}, record_key="id")
    assert parquet_samples.read_parts(tmp_path.glob("[0-9]/t.pq")).equals(source)


@pytest.mark.parametrize(("write", "message"), parquet_samples.REFUSED)
def test_a_parquet_column_that_would_change_is_refused(tmp_path, write, message):
    write(tmp_path / "t")
    with pytest.raises(persons.NotDivisible, match=message):
        divided(tmp_path, {"t.pq": (tmp_path / "t").read_bytes()}, record_key="id")


def test_narrow_category_codes_do_not_move_people_whose_key_is_a_time_with_a_zone(tmp_path):
    births = pa.array([dt.datetime(1990, 1, day) for day in range(1, 29)], pa.timestamp("us", "+02:00"))
    members = []
    for name, codes in (("narrow", pa.int8()), ("wide", pa.int32())):
        wards = pa.array(["a", "b"] * 14).dictionary_encode().cast(pa.dictionary(codes, pa.string()))
        pq.write_table(pa.table({"born": births, "ward": wards}), tmp_path / "t")
        members.append(divided(tmp_path / name, {"t.pq": (tmp_path / "t").read_bytes()}, record_key="born"))
    assert members[0] == members[1]


def test_parquet_with_categories_of_booleans_is_divided(tmp_path):
    columns = {"ill": core.Array([True, False] * 10, core.DataType.bool())}
    content = saved_tables.write_categories(tmp_path / "t", columns, ["ill"]).read_bytes()
    divided(tmp_path, {"t.pq": content}, named=("t.pq",))
    parts = [io.read_parquet(tmp_path / str(part) / "t.pq").read_all() for part in range(PARTS)]
    assert sorted(value for part in parts for value in part["ill"].to_pylist()) == [False] * 10 + [True] * 10


def test_links_of_a_config_map_are_followed_and_those_out_of_the_volume_refused(tmp_path):
    (tmp_path / "data").mkdir()
    (tmp_path / "data/t.csv").symlink_to("..data/t.csv")
    assert {"t.csv": b"a,b\n1,2\n"} in divided(tmp_path, {"..data/t.csv": "a,b\n1,2\n"})
    (tmp_path / "data/more").symlink_to(tmp_path)
    with pytest.raises(persons.NotDivisible, match="leads to no file of the volume"):
        divided(tmp_path, {})
