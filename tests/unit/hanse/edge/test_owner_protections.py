"""Only the owner sets a dataset's protections, and no text leaves that the owner's columns do not cover."""

import datetime as dt
import json
from pathlib import Path

import numpy as np
import pytest
import yaml
from arro3 import core, io

from edge_agent.agent.datasets import offers
from edge_agent.policy import reviews
from federation.analytics import histograms, reading
from federation.analytics.disclosure.limits import Limits, Withheld
from federation.analytics.settings import Settings
from federation.analytics.training import summaries
from federation.api import dataset
from federation.api.errors import ManifestError
from federation.api.schemas import validation
from hanse.apps.analytics import column_advice
from hanse.common.session.errors import Refused
from hanse.edge.datasets import proposals
from tests.fakes import trainers

RULE = {"name": "trial", "datasets": ["trial"], "approval": "Manual"}
DATA = {"data": "$(MOUNT_PATH)"}


def declare(**fields: object) -> dataset.EdgeDatasetSpec:
    return validation.parse(proposals.Proposal("trial", fields, RULE).to_manifests()[0], "test").spec


def read_file(directory: Path, data: dict, rule: dict = RULE) -> proposals.Proposal:
    file = directory / "bern.yaml"
    file.write_text(yaml.safe_dump_all(proposals.Proposal("trial", data, rule).to_manifests()))
    return proposals.read(file, "trial")


@pytest.mark.promise("No key of nodeConfig switches a protection off, or makes a review promise one")
@pytest.mark.parametrize("key", ["hanse.private", "hanse.masked", "hanse.columns"])
def test_the_agent_ignores_its_own_keys_and_says_so(key: str) -> None:
    spec = declare(nodeConfig={key: True, "data": "x"})

    offer = offers.declared(spec)

    assert offer.node_config == {"data": "x"}
    assert key in " ".join(offers.list_ignored(spec))
    request = reviews.build_approval_request(
        trainers.REQUEST, "r", [], dt.datetime.now(dt.UTC), node_config=offer.node_config, protection=None
    )
    assert not request.check.private and not request.check.masked


def test_a_typed_limit_comes_before_the_earlier_key() -> None:
    earlier = {"minimum-persons": 2, "persons-per-term": 7}
    spec = declare(nodeConfig=earlier, disclosure={"minimumPersons": 9})
    limits = Limits.parse(offers.declared(spec).node_config)
    assert (limits.minimum_persons, limits.persons_per_term) == (9, 7)
    assert offers.list_ignored(spec) == ["spec.disclosure overrides minimum-persons of nodeConfig"]


@pytest.mark.parametrize(
    ("privacy", "key"), [({}, "patient"), ({"recordKey": "family"}, "family"), ({"unit": "Record"}, None)]
)
def test_the_record_key_defaults_to_the_person(privacy: dict, key: str | None) -> None:
    spec = declare(columns={"person": "patient"}, privacy=privacy)
    assert offers.declared(spec).protection.privacy.record_key == key


def test_a_private_data_set_still_needs_its_persons() -> None:
    with pytest.raises(ManifestError, match="name the persons"):
        declare(columns={"deny": ["name"]}, privacy={})


@pytest.mark.promise("The file of a handout never protects less than no file")
@pytest.mark.parametrize(
    "data",
    [
        {"nodeConfig": {"hanse.private": True}},
        {"nodeConfig": {"pooled-nodes": "/app/nodes.json"}},
        {"nodeConfig": {"minimum-persons": "1"}},
        {"nodeConfig": {"persons-per-term": 0}},
        {"disclosure": {"minimumPersons": 2}},
    ],
)
def test_what_a_file_would_lower_is_shown_and_left_out(tmp_path: Path, data: dict) -> None:
    proposal = read_file(tmp_path, data)
    ((name,),) = data.values()
    assert name in proposal.warnings[0]
    assert name not in json.dumps(proposal.to_manifests())


def test_a_file_may_raise_a_limit_and_sets_only_listed_fields(tmp_path: Path) -> None:
    proposal = read_file(tmp_path, {"disclosure": {"minimumPersons": 10}})
    assert (proposal.data["disclosure"], proposal.warnings) == ({"minimumPersons": 10}, ())
    with pytest.raises(Refused, match="sets images, which only you may set"):
        read_file(tmp_path, {}, RULE | {"images": ["example.org/*"]})


def test_the_weak_choices_of_a_private_data_set_are_shown(tmp_path: Path) -> None:
    privacy = {"unit": "Record", "epsilon": "90", "replyTime": "WhenReady", "sharedFiles": ["*.csv"]}
    warnings = " ".join(read_file(tmp_path, {"privacy": privacy}).warnings)
    assert all(f"privacy.{field}" in warnings for field in privacy)


@pytest.mark.parametrize("privacy", [{"unit": "Record"}, {"recordKey": "visit"}])
def test_the_owners_person_is_the_unit_of_a_new_offer(tmp_path: Path, privacy: dict) -> None:
    proposal = read_file(tmp_path, {"privacy": privacy}).with_person("patient")
    spec, warnings = declare(**proposal.data), " ".join(proposal.warnings)
    assert (spec.privacy.unit, offers.declared(spec).protection.privacy.record_key) == ("Person", "patient")
    assert "epsilon 3 per person" in warnings and "row" not in warnings and "visit" not in warnings
    assert not offers.list_ignored(spec)


def test_only_the_owner_agrees_to_shared_noise_and_reads_its_price(tmp_path: Path) -> None:
    """The epsilons are those of dp-accounting for two thirds and one third of the variance."""
    data = {"privacy": {"unit": "Record", "noise": "Shared"}}
    proposal = read_file(tmp_path, data, RULE | {"privacy": {"secureAggregation": {"knownMembers": 3}}})
    assert declare(**proposal.data).privacy.noise is None and "--share-noise" in proposal.warnings[-1]
    agreed = proposal.with_shared_noise()
    assert declare(**agreed.data).privacy.noise == "Shared"
    assert "becomes 3.78 against one other member, and 5.66 if 2" in agreed.warnings[-1]
    with pytest.raises(Refused, match="handout --masks"):
        read_file(tmp_path, data).with_shared_noise()


def write_stays(directory: Path, patient: str) -> Path:
    rows = (f"{row // 3},{500 + row},{row % 2}" for row in range(90))
    (directory / "stays.csv").write_text("\n".join([f"{patient},stay_id,died", *rows]))
    return directory


@pytest.mark.parametrize(
    ("patient", "proposed", "allowed", "person"),
    [
        ("patient_id", "stay_id", "died", ""),
        ("patient_id", "patient_id", "died", "patient_id"),
        ("key", "key", "died", "key"),
        ("subject", "stay_id", "subject", "subject"),
    ],
)
def test_a_file_only_proposes_the_person(tmp_path: Path, patient, proposed, allowed, person) -> None:
    proposal = read_file(tmp_path, {"columns": {"person": proposed, "allow": [allowed]}})
    columns = dataset.Columns.model_validate(proposal.data["columns"])
    assert columns.person is None
    confirmed = column_advice.confirm_person(write_stays(tmp_path, patient), DATA, columns, proposal.person)
    assert confirmed == person


def test_an_owner_who_names_the_stay_is_told_of_the_patient(tmp_path: Path) -> None:
    columns = dataset.Columns(person="stay_id", allow=("died",))
    advice = column_advice.examine(write_stays(tmp_path, "patient_id"), DATA, columns)
    assert "patient_id joins its values" in advice.warnings[0]
    assert json.loads(advice.proposal)["person"] == "patient_id"


def test_clerks_are_not_the_persons(tmp_path: Path) -> None:
    rows = [f"{row},{'abcd'[row % 4]},{row // 4 % 2}" for row in range(80)]
    settings = Settings.of({"label": "died"}, {})
    (tmp_path / "a.csv").write_text("\n".join(["patient_id,user_id,died", *rows]))
    assert reading.read(tmp_path, settings).persons.count == 80

    (tmp_path / "a.csv").write_text("\n".join(["key,user_id,died", *rows]))
    assert "set spec.columns.person" in str(reading.read(tmp_path, settings).refuse("too few", ""))
    settings = Settings.of({"label": "died"}, {"hanse.columns": '{"person": "key"}'})
    assert summaries.summarize(reading.read(tmp_path, settings), settings).classes == {"0": 40, "1": 40}


def tell(directory: Path, columns: dict, label: str) -> str:
    """Return all that a table template and a comparison would send, errors included."""
    settings, told = Settings.of({"label": label}, {"hanse.columns": json.dumps(columns)}), []
    for answer in (
        lambda: summaries.summarize(reading.read(directory, settings), settings),
        lambda: histograms.count(sorted(directory.iterdir()), {}, settings.limits),
    ):
        try:
            told.append(answer())
        except (Withheld, reading.NoLabel) as error:
            told.append(error)
    return repr(told).lower()


@pytest.mark.promise("With spec.columns, no text leaves from a file that lacks the owner's columns")
@pytest.mark.parametrize("label", ["", "died", "gene"])
@pytest.mark.parametrize("suffix", [".csv", ".parquet"])
@pytest.mark.parametrize(
    "columns", [{"person": "patient"}, {"allow": ["died"]}, {"deny": ["name"]}, {"allow": ["gene", "died"]}]
)
def test_a_column_for_each_patient_sends_no_name(
    tmp_path: Path, columns: dict, suffix: str, label: str
) -> None:
    wide = {"gene": [row % 2 for row in range(30)], "Meier": list(range(30)), "Huber": list(range(30))}
    if suffix == ".parquet":
        arrays = {name: core.Array.from_numpy(np.array(values)) for name, values in wide.items()}
        io.write_parquet(core.Table.from_pydict(arrays), tmp_path / "a.parquet")
    else:
        rows = (",".join(map(str, row)) for row in zip(*wide.values(), strict=True))
        (tmp_path / "a.csv").write_text("\n".join([",".join(wide), *rows]))
    told = tell(tmp_path, columns, label)
    assert "meier" not in told and "huber" not in told
