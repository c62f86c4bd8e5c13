"""A real PostgreSQL from Debian's package, with synthetic rows in some columns of OMOP's tables."""

from __future__ import annotations

import contextlib
import datetime as dt
import os
import random
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from federation.system import durable
from federation.trust import identity
from tests.fakes import certificates, waiting
from tools import debian

NAME = "database.example.org"
EXAMPLE = Path(__file__).parents[2] / "manifests/sql-export"
_TABLES = """
CREATE SCHEMA cdm;
CREATE TABLE cdm.person (person_id integer, gender_concept_id integer, year_of_birth integer);
CREATE TABLE cdm.visit_occurrence (visit_occurrence_id integer, person_id integer, visit_concept_id integer,
    visit_start_date date, visit_start_datetime timestamptz);
CREATE TABLE cdm.measurement (visit_occurrence_id integer, measurement_concept_id integer,
    value_as_number numeric);
CREATE TABLE cdm.death (person_id integer, death_date date);
CREATE TABLE cdm.observation_period (person_id integer, observation_period_end_date date);
"""


def find_programs() -> Path:
    if not list(Path("/usr/lib/postgresql").glob("*/bin/initdb")):
        debian.apt_get("update")
        debian.apt_get("install", "-y", "--no-install-recommends", "postgresql")
    return max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent


def draw_cohort() -> tuple[str, str]:
    """Return the statements that insert 300 persons in a random order, and their cohort as a clean CSV."""
    draw, statements = random.Random(5), []
    lines = ["person_id,gender_concept_id,age,admitted_at,systolic_pressure,died_within_a_year"]
    for person in range(1, 301):
        gender, age = draw.choice([8507, 8532]), draw.randint(30, 90)
        moment = dt.datetime(2024, 1, 1, tzinfo=dt.UTC) + dt.timedelta(minutes=draw.randrange(500_000))
        pressure = draw.randint(200, 360) / 2 if person % 7 else ""
        has_died = age + 20 * (gender == 8507) + draw.gauss(0, 15) > 60
        visit = 9201 if person % 4 else 262
        statements += [
            f"INSERT INTO cdm.observation_period VALUES ({person}, '2026-12-30');",
            f"INSERT INTO cdm.person VALUES ({person}, {gender}, {2024 - age});",
            "INSERT INTO cdm.visit_occurrence "
            f"VALUES ({person}, {person}, {visit}, '{moment:%F}', '{moment}');",
            f"INSERT INTO cdm.visit_occurrence VALUES ({-person}, {person}, 9201, '2025-06-01', NULL);",
            f"INSERT INTO cdm.measurement VALUES ({person}, 3004249, {pressure or 'NULL'});",
            f"INSERT INTO cdm.death VALUES ({person}, '{2024 if has_died else 2026}-12-30');",
        ]
        lines.append(f"{person},{gender},{age},{moment:%F %T},{pressure},{str(has_died).lower()}")
    draw.shuffle(statements)
    return "\n".join(statements), "\n".join(lines) + "\n"


@contextlib.contextmanager
def serve(
    host: str = "", within: Sequence[str] = (), ca_file: Path | None = None
) -> Iterator[dict[str, str]]:
    """Yield the environment for its Unix socket.

    host: also listens there. within: enters a namespace.
    ca_file: gets the CA of its TLS certificate, which is for NAME. Without it, the server has no TLS.
    """
    programs, as_nobody = find_programs(), ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
    with tempfile.TemporaryDirectory(dir="/tmp") as home:  # the server refuses root, and tmp_path is root's
        shutil.chown(home, 65534)
        create = [
            programs / "initdb",
            "--no-sync",
            "--auth=trust",
            "--username=postgres",
            "--no-locale",
            home,
        ]
        subprocess.run([*as_nobody, *create], cwd=home, check=True, capture_output=True)
        Path(home, "pg_hba.conf").write_text("local all all trust\nhost all exporter all scram-sha-256\n")
        options = ["-D", home, "-k", home, "-h", host, "-F", "--timezone=Europe/Berlin", "--datestyle=German"]
        if ca_file is not None:
            issued = certificates.Authority().server(identity.CoordinatorIdentity("hanse.local"), dns=[NAME])
            ca_file.write_bytes(issued.bundle_pem)
            for name, content in (("server.crt", issued.chain_pem), ("server.key", issued.key_pem)):
                durable.replace(Path(home, name), content, mode=0o600)
                shutil.chown(Path(home, name), 65534)
            options.append("--ssl=on")
        variables = {"PATH": f"{programs}:{os.defpath}", "PGHOST": home, "PGUSER": "postgres"}
        with subprocess.Popen([*within, *as_nobody, programs / "postgres", *options], cwd=home) as server:
            try:
                waiting.until(
                    lambda: server.poll() or not subprocess.call(["pg_isready", "-q"], env=variables)
                )
                script = f"CREATE DATABASE omop;\n\\connect omop\n{_TABLES}{draw_cohort()[0]}\n"
                script += (EXAMPLE / "view.sql").read_text() + "ALTER ROLE exporter PASSWORD 'change-me';"
                subprocess.run(
                    ["psql", "-qv", "ON_ERROR_STOP=1"], input=script.encode(), env=variables, check=True
                )
                yield variables | {"PGDATABASE": "omop", "PGUSER": "exporter"}
            finally:
                server.send_signal(signal.SIGINT)
