"""`hanse policy test` with files."""

import json
import pathlib
import shutil

import pytest
import yaml
from typer.testing import CliRunner

from hanse.cli import root
from tests.fakes import resources

HOSPITALS = pathlib.Path(__file__).parents[5] / "simulations" / "hospitals"
FILTERED = {
    "name": "filtered",
    "release": {"arrays": ["bias"], "maximumArrayBytes": "248", "metrics": "Never"},
}


@pytest.fixture
def policy_test(tmp_path):
    def run(rules, *options, training=HOSPITALS, code=0):
        metadata = {"name": "cardiology", "namespace": "hanse"}
        draft = {
            "apiVersion": "hanse.dev/v1alpha1",
            "kind": "EdgePolicy",
            "metadata": metadata,
            "spec": {"rules": resources.automatic(rules)},
        }
        (tmp_path / "draft.yaml").write_text(json.dumps(draft))
        files = [
            "-f",
            training,
            "--policy",
            HOSPITALS / "edges" / "zurich",
            "--policy",
            tmp_path / "draft.yaml",
        ]
        result = CliRunner().invoke(
            root.app, ["policy", "test", *map(str, files), *options], catch_exceptions=False
        )
        assert result.exit_code == code, result.output
        return result.output

    return run


def test_it_says_which_rule_applies_and_how_many_bytes_leave(policy_test):
    assert "no limit on the bytes per round" in policy_test([{"name": "any"}])
    text = policy_test([{"name": "any"}, FILTERED])
    assert "Allowed: rule filtered of EdgePolicy cardiology\nAlso selected by any." in text
    assert "248 bytes per round" in text


def test_an_owner_sees_what_would_leave_before_approving(policy_test):
    rule = FILTERED | {"approval": "Manual", "schedule": {"windows": ["Mon 03:00-03:01"]}}
    document = json.loads(policy_test([rule], "-o", "json"))
    assert (document["decision"], document["bytesPerRound"]) == ("Waiting", 248)


def test_a_packed_training_gets_the_same_answer(policy_test, tmp_path):
    packed = tmp_path / "packed.yaml"
    packed.write_text(CliRunner().invoke(root.app, ["app", "manifests", f"{HOSPITALS}/training.yaml"]).stdout)
    assert policy_test([FILTERED], training=packed) == policy_test([FILTERED])


def test_it_says_what_the_rule_takes_away_until_the_owner_takes_the_advice(policy_test):
    keep = ("--set", "spec.model.keep={metric: loss, mode: Min}")
    text = " ".join(policy_test([{"name": "late", "release": {}}], *keep).split())
    assert 'takes away from the training: release.metrics withholds "loss"' in text
    assert "takes away" not in policy_test(
        [{"name": "late", "release": {"eachRoundMetrics": ["loss"]}}], *keep
    )


def test_a_rule_without_known_members_is_refused_as_an_edge_would(policy_test):
    text = policy_test([{"name": "masked", "privacy": {"secureAggregation": {}}}], code=2)
    assert "knownMembers is missing" in " ".join(text.split())


def test_a_refusal_has_its_cause(policy_test):
    assert "allows at most 2 rounds" in policy_test([{"name": "short", "limits": {"rounds": 2}}], code=1)
    assert "offers no dataset lungs" in policy_test([FILTERED], "--set", "spec.dataset=lungs", code=1)
    assert "has 5" in policy_test(
        [{"name": "many", "release": {"minimumExamples": 11}}], "--examples", "5", code=1
    )


def test_the_name_of_a_hub_is_not_guessed(policy_test):
    rules = [{"name": "ours", "trainings": [{"hub": "*.example"}]}]
    assert "--hub" in policy_test(rules, code=2)
    assert "Allowed" in policy_test(rules, "--hub", "hub.example")


def test_it_says_why_a_training_without_rounds_gets_no_metrics(policy_test, tmp_path):
    training = shutil.copytree(HOSPITALS, tmp_path / "hospitals") / "training.yaml"
    rules = [{"name": "last", "release": {}}]
    assert "states no rounds" not in policy_test(rules, "-o", "json", training=training)
    manifest = yaml.safe_load(training.read_text())
    del manifest["spec"]["app"]["runConfig"]
    training.write_text(yaml.safe_dump(manifest))
    assert "states no rounds" not in policy_test(rules, "-o", "json", training=training)
    assert "Allowed" in policy_test([{"name": "short", "limits": {"rounds": 1000}}], training=training)
    project = training.parent / "app" / "pyproject.toml"
    project.write_text(project.read_text().replace("num-server-rounds", "passes"))
    assert "states no rounds" in policy_test(rules, "-o", "json", training=training)


def test_it_tells_about_attestation(policy_test):
    rules = [{"name": "attested", "privacy": {"attestation": {"knownMembers": 1}}}]
    assert "requires an attested aggregator" in policy_test(rules, code=1)
    text = policy_test(rules, "--set=spec.confidential=Required", "--set=spec.model.store=s3://models")
    assert "hanse-aggregators lacks measurements, images, minimumTcb" in text


def test_it_names_manifests_that_an_agent_would_not_get(policy_test, tmp_path):
    edge = shutil.copytree(HOSPITALS / "edges" / "zurich", tmp_path / "zurich")
    keys = edge / "keys.yaml"
    keys.write_text("{apiVersion: v1, kind: ConfigMap, metadata: {name: hanse-signing-keys}}")
    assert "keys.yaml is not read" in policy_test([FILTERED], "--policy", str(edge))
    text = policy_test([FILTERED], "--policy", str(edge), "--policy", str(keys))
    assert "is not read" not in text
    assert "ConfigMap hanse-signing-keys is in the namespace default" in text


def test_a_file_may_name_its_data_by_a_relative_path_as_its_directory_may(policy_test, tmp_path):
    dataset = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgeDataset",
        "metadata": {"name": "samples", "namespace": "hanse"},
        "spec": {"name": "samples", "volume": {"hostPath": {"path": "data"}}},
    }
    (tmp_path / "site.yaml").write_text(json.dumps(dataset))
    assert "Allowed" in policy_test([{"name": "any"}], "--policy", str(tmp_path / "site.yaml"))


def test_it_warns_that_the_owners_columns_do_not_bind_another_app(policy_test, tmp_path):
    dataset = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgeDataset",
        "metadata": {"name": "heart-disease", "namespace": "hanse"},
        "spec": {
            "name": "heart-disease",
            "volume": {"hostPath": {"path": "data"}},
            "columns": {"deny": ["name"]},
        },
    }
    (tmp_path / "site.yaml").write_text(json.dumps(dataset))
    assert "does not bind this app" in policy_test([{"name": "any"}], "--policy", str(tmp_path / "site.yaml"))


def test_it_tells_what_leaves_with_masks_and_no_release(policy_test):
    text = policy_test([{"name": "all"}], "--set=spec.privacy.secureAggregation=Required")
    assert "Metrics of any name leave in each round, with 15 decimal places." in text
    assert "the records that the app declares can leave" not in text


def test_it_answers_the_owners_question_and_shows_what_an_approval_would_cover(policy_test):
    text = policy_test([FILTERED | {"approval": "Manual"}], "--set", "spec.purpose=Risk\u3164study")
    assert (
        "In short:\n  Raw records can leave this edge if" in text and "for each of your 123 examples" in text
    )
    assert "Purpose:    Risk\\u3164study\n" in text and "in the 50 replies" in text


def test_in_short_lists_the_records_that_the_app_declares(policy_test, tmp_path):
    project = shutil.copytree(HOSPITALS, tmp_path / "project")
    assert "The app declares" not in policy_test([{"name": "any"}], training=project)
    settings = project / "app" / "pyproject.toml"
    settings.write_text(settings.read_text().replace("[tool.hanse]\n", '[tool.hanse]\nsends = ["curve"]\n'))
    in_short = (
        policy_test([{"name": "any"}], training=project).partition("In short:")[2].split("Requested")[0]
    )
    assert 'further arrays in these records: "curve".' in in_short


def test_it_says_who_chooses_the_settings_of_a_trusted_app(policy_test):
    digest = json.loads(policy_test([{"name": "any"}], "-o", "json"))["appDigest"]
    trusting = {"name": "read", "apps": {"digests": [digest]}}
    assert "Rule read: The hub chooses the app's settings, because no digest" in policy_test([trusting])
    limited = trusting | {"runConfig": {"free": ["*"]}}
    text = policy_test([limited, {"name": "open"}])
    assert "Rule read: The hub chooses the other settings that match *." in text
    assert "Rule open: The hub chooses the app's settings." in text
    fixed = trusting | {"runConfig": {"fixed": {"label": "sick"}}}
    assert 'allows only "sick" for the setting "label"' in policy_test([fixed], code=1)


def test_each_override_is_tried_because_only_the_hub_knows_the_labels(policy_test):
    override = {"selector": {"matchLabels": {"gpus": "four"}}, "resources": {"limits": {"amd.com/gpu": 4}}}
    setting = f"spec.client.overrides={json.dumps([override])}"
    text = policy_test([{"name": "small", "limits": {"gpus": 1}}], "--set", setting)
    assert "with spec.client.overrides[0]:" in text and "asks for 4" in text


def test_the_example_dataset_is_read_without_its_claim_and_an_overlap_is_shown(policy_test, tmp_path):
    example = HOSPITALS.parents[1] / "examples" / "dataset.yaml"
    _, archive = yaml.safe_load_all(example.read_text())
    archive["metadata"]["name"] = archive["spec"]["name"] = "archive"
    (tmp_path / "archive.yaml").write_text(json.dumps(archive))
    files = ("--policy", str(example), "--policy", str(tmp_path / "archive.yaml"))
    text = " ".join(policy_test([{"name": "any"}], *files).split())
    assert "Allowed" in text and "skips PersistentVolumeClaim heart-data" in text
    assert 'Datasets "archive" and "heart-disease" overlap' in text


def test_a_policy_with_a_mistyped_group_and_kind_is_not_skipped(policy_test, tmp_path):
    mistyped = {"apiVersion": "hanse.io/v1alpha1", "kind": "Policy", "metadata": {"name": "deny"}}
    (tmp_path / "deny.yaml").write_text(json.dumps(mistyped))
    assert "EdgePolicy" in policy_test([{"name": "any"}], "--policy", str(tmp_path / "deny.yaml"), code=2)
