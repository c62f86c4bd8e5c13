"""The owner's export from a real PostgreSQL, as on a machine."""

import subprocess
from pathlib import Path

import pytest
from safetensors.numpy import load_file

from federation.analytics.reader import row_reader
from federation.analytics.training.schema import Schema
from tests.fakes import postgresql, terminal

pytestmark = [pytest.mark.process, pytest.mark.machine]


@pytest.fixture(scope="module")
def database():
    with postgresql.serve() as variables:
        yield variables


@pytest.fixture
def export(database):
    def run(target, query=postgresql.EXAMPLE / "cohort.sql", **further):
        command = ["sh", postgresql.EXAMPLE / "export.sh", query, target]
        return subprocess.run(command, env=database | further, capture_output=True, text=True)

    return run


def run_sql(database, script, user):
    command = ["psql", "-qAt", "-v", "ON_ERROR_STOP=1"]
    return subprocess.run(
        command, input=script, env=database | {"PGUSER": user}, capture_output=True, text=True
    )


def test_the_exports_role_can_only_read_the_view(database) -> None:
    assert run_sql(database, "SELECT count(*) FROM hanse.cohort", "exporter").stdout == "300\n"
    for statement in ("SELECT * FROM cdm.person", "CREATE VIEW hanse.other AS SELECT 1"):
        assert "permission denied" in run_sql(database, statement, "exporter").stderr


def test_the_cohort_has_emergency_admissions_and_no_outcome_without_follow_up(database) -> None:
    people = {  # the visit's concept and day, the end of observation, and the day of death
        1001: (262, "2023-01-01", "2024-01-01", None),
        1002: (9201, "2023-01-01", "2023-12-31", None),
        1003: (9201, "2023-01-01", "2024-01-01", "2024-01-01"),
        1004: (9201, "2023-01-01", "2023-02-01", "2024-01-02"),
        1005: (9203, "2023-01-01", "2025-01-01", None),  # emergency room only
        1006: (9201, "2026-06-01", "2026-07-01", "2026-07-01"),  # in the last year of the data
    }
    script = "BEGIN;"
    for person, (concept, admitted, observed, died) in people.items():
        script += f"""
            INSERT INTO cdm.person VALUES ({person}, 8507, 1950);
            INSERT INTO cdm.visit_occurrence VALUES ({person}, {person}, {concept}, '{admitted}', NULL);
            INSERT INTO cdm.observation_period VALUES ({person}, '{observed}');"""
        if died:
            script += f"INSERT INTO cdm.death VALUES ({person}, '{died}');"
    script += "SELECT person_id, died_within_a_year FROM hanse.cohort WHERE person_id > 1000; ROLLBACK;"
    assert run_sql(database, script, "postgres").stdout.split() == ["1001|f", "1002|", "1003|t", "1004|f"]


@pytest.mark.parametrize("start", ["", "\ufeff", "\ufeff-- Zürich; 2025\r\n"])
@pytest.mark.parametrize(
    "end", ["", ";", " ; \r\n\r\n", " -- it's all;", "; -- it's all\n", ";\n/* a; b */\n"]
)
def test_a_query_file_may_have_a_byte_order_mark_and_end_with_a_comment(export, tmp_path, start, end) -> None:
    (tmp_path / "query.sql").write_bytes(f"{start}SELECT 7 AS n WHERE length('; --') = 4{end}".encode())
    exported = export(tmp_path / "cohort.csv", tmp_path / "query.sql")
    assert exported.returncode == 0, exported.stderr
    assert (tmp_path / "cohort.csv").read_text() == "n\n7\n"


@pytest.mark.parametrize(
    ("select", "variables"),
    [
        ("SELECT 1 / (90000 - n) FROM generate_series(1, 99999) n", {}),
        (
            "SELECT n > 9000 AND pg_terminate_backend(pg_backend_pid()) FROM generate_series(1, 9999) n",
            {},
        ),
        ("SELECT 1 WHERE false", {}),
        ("SELECT 1; SELECT 2", {}),
        ("SELECT E'one\\nrow\\nonly'", {"MINIMUM_ROWS": "2"}),
        ("SELECT 1", {"MINIMUM_ROWS": "many"}),
        ("SELECT 1", {"PGDATABASE": "absent"}),
        ("DELETE FROM cdm.death RETURNING person_id", {"PGUSER": "postgres"}),
    ],
)
def test_a_bad_export_leaves_the_last_good_one(export, tmp_path, select, variables) -> None:
    target, query = tmp_path / "cohort.csv", tmp_path / "query.sql"
    assert "has 300 rows" in export(target).stdout
    good = target.read_bytes()
    query.write_text(select)
    failed = export(target, query, **variables)
    assert failed.returncode and "is unchanged" in failed.stderr
    assert target.read_bytes() == good and not list(tmp_path.glob("*.partial"))


def test_a_full_disk_leaves_the_last_good_export(export, tmp_path) -> None:
    (tmp_path / "cohort.csv").write_text("good")
    (tmp_path / ".export.partial").symlink_to("/dev/full")
    assert "has failed" in export(tmp_path / "cohort.csv").stderr
    assert (tmp_path / "cohort.csv").read_text() == "good"


def test_an_export_gives_the_model_of_a_clean_table(export, tmp_path, start) -> None:
    clean, exported = tmp_path / "clean.csv", tmp_path / "exported.csv"
    clean.write_text(postgresql.draw_cohort()[1])
    export(exported)
    assert "+00,,t\n" in exported.read_text()
    columns = ["person_id", "died_within_a_year"]
    assert [row for _, row in row_reader.numbers(exported, columns)] == [
        row for _, row in row_reader.numbers(clean, columns)
    ]
    results = []
    for table in (clean, exported):
        project = tmp_path / table.stem / "cohort"
        assert (
            terminal.hanse(
                "new",
                project,
                "--partition",
                table,
                "--person",
                "person_id",
                "--time",
                "admitted_at",
                "--edges",
                2,
            ).exit_code
            == 0
        )
        run = start("simulate", project, "--pool", "-o", "json")
        assert run.wait() == 0, run.diagnostics()
        model = Path(run.report["model"]["path"])
        schema = Schema.parse(next((model.parent / "files").glob("*columns*.json")).read_text())
        assert (schema.texts, schema.cycles) == (
            {"gender_concept_id": ["8507", "8532"]},
            ["admitted_at"],
        )
        assert schema.positive() == 1
        arrays = load_file(model)
        results.append([*arrays["intercept"], *arrays["coef"].flat])
    assert results[1] == pytest.approx(results[0], abs=1e-12)


@pytest.mark.promise("The SQL export verifies its server unless the owner opts out")
def test_an_export_over_the_network_needs_a_verified_server(tmp_path) -> None:
    ca_file, target = tmp_path / "ca.crt", tmp_path / "cohort.csv"
    address = "127.0.0.77"  # another PostgreSQL may listen on 127.0.0.1

    with postgresql.serve(address, ca_file=ca_file) as variables:

        def succeeds(**further: str) -> bool:
            network = {"PGHOST": postgresql.NAME, "PGHOSTADDR": address, "PGPASSWORD": "change-me"}
            command = ["sh", postgresql.EXAMPLE / "export.sh", postgresql.EXAMPLE / "cohort.sql", target]
            return not subprocess.run(
                command, env=variables | network | further, capture_output=True
            ).returncode

        assert not succeeds()
        assert not succeeds(PGSSLROOTCERT=str(ca_file), PGHOST="other.example.org")
        assert not target.exists()
        assert succeeds(PGSSLROOTCERT=str(ca_file))
        assert succeeds(PGSSLMODE="require") and succeeds(PGSSLMODE="disable")
