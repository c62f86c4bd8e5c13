"""Signed apps: the commands, the formats of cosign and Flower, and the way to an edge's decision.

cosign 3.0.4 made the files in golden/cosign for the app below, with `generate-key-pair`, `sign-blob` and
`attest-blob`. The key's password is "test". It made ed25519-* with a key from `import-key-pair`, the older
bundle with `--new-bundle-format=false`.
"""

import base64
import dataclasses
import datetime as dt
import json
import pathlib
import random
import shutil

import pytest
import yaml
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from flwr.supercore.primitives import asymmetric_ed25519
from typer.testing import CliRunner

from coordinator.operator.planning import desired, runs, snapshot
from edge_agent.policy import combining, decision
from federation.api import policy, training
from federation.api.training import read_status
from federation.apps import bundle, signatures
from federation.wire.messages import assignments
from hanse.cli import root
from tests.fakes import resources

COSIGN = pathlib.Path(__file__).parents[4] / "golden" / "cosign"
APP = pathlib.Path("app")
TRAINING = """
apiVersion: hanse.dev/v1alpha1
kind: FederatedTraining
metadata: {name: study, namespace: lab}
spec: {dataset: heart, app: {source: {path: app}}}
"""
RULE = {"name": "signed", "apps": {"signedBy": ["board"]}, "serve": "Allow"}


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.copytree(COSIGN, tmp_path, dirs_exist_ok=True)
    APP.mkdir()
    (APP / "pyproject.toml").write_text('[project]\nname = "signed"\n')
    (tmp_path / "training.yaml").write_text(TRAINING)
    save(ec.generate_private_key(ec.SECP256R1()))


def save(key):
    pathlib.Path("board.key").write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.OpenSSH, serialization.NoEncryption()
        )
    )
    pathlib.Path("board.pub").write_bytes(
        key.public_key().public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
    )


def run(command, code=0, password=None):
    result = CliRunner().invoke(
        root.app, command.split(), env={"COSIGN_PASSWORD": password}, catch_exceptions=False
    )
    assert result.exit_code == code, result.output
    return result


def applied_spec(options=""):
    items = yaml.safe_load(run(f"apply training.yaml --dry-run=client -o json {options}").stdout)["items"]
    return training.FederatedTraining.model_validate(items[-1]).spec


def decided(*, rules=(RULE,), options="", client_app="", **changes):
    """Return an edge's decision about what `hanse apply` and the hub send."""
    spec = applied_spec(options)
    planned = snapshot.Training(
        "lab", "study", "uid", 1, spec, read_status({}), snapshot.App(spec.app.digest, client_app)
    )
    keys = {path.name: path.read_text() for path in pathlib.Path().glob("*.pub")}
    request = decision.read_request(
        assignments.from_wire(assignments.to_wire(desired.build_assignment(planned))),
        hub="hub",
        cluster="zurich",
        own_image="client:1",
        declared_examples=None,
        config_maps={"hanse-signing-keys": keys},
    )
    owners = policy.EdgePolicy.model_validate(
        {"metadata": {"name": "owner"}, "spec": {"rules": resources.automatic(rules)}}
    )
    return combining.decide(dataclasses.replace(request, **changes), [owners], dt.datetime.now(dt.UTC))


@pytest.mark.parametrize("name", ["signature", "older-signature", "review"])
def test_a_bundle_of_cosign_counts_for_its_key_and_version_only(name):
    run(f"app verify app --key cosign.pub --signature {name}.json")
    run(f"app verify app --key board.pub --signature {name}.json", 1)
    (APP / "more.py").touch()
    run(f"app verify app --key cosign.pub --signature {name}.json", 1)


@pytest.mark.parametrize("name", ["ed25519-rejection", "ed25519-older-rejection"])
def test_a_rejection_by_cosign_with_an_ed25519_key_outweighs_a_signature(name):
    run("app sign app --key board.key")
    rules = [RULE | {"apps": {"signedBy": ["board", "ed25519"]}}]
    assert isinstance(decided(rules=rules), decision.Allowed)
    assert '"ed25519" has rejected' in decided(rules=rules, options=f"--signature {name}.json").message
    save(ed25519.Ed25519PrivateKey.generate())
    assert "Rejected" not in run(f"app verify app --key board.pub --signature {name}.json", 1).stdout


def test_a_signature_of_another_hash_is_refused_with_its_cause():
    path = pathlib.Path("signature.json")
    path.write_text(path.read_text().replace("SHA2_256", "SHA2_512"))
    assert "signs another hash" in run("app verify app --key cosign.pub --signature signature.json", 2).stderr


def test_an_attestation_that_is_no_review_approves_nothing():
    run("app verify app --key cosign.pub --signature scan.json", 1)


def test_an_encrypted_key_of_cosign_gives_the_bundle_that_cosign_writes():
    assert "set COSIGN_PASSWORD" in run("app sign app --key cosign.key", 2).stderr
    assert "the password is wrong" in run("app sign app --key cosign.key", 2, "guess").stderr
    run("app sign app --key cosign.key --to ours.json", password="test")
    run("app verify app --key cosign.pub --signature ours.json")
    ours, theirs = (json.loads(pathlib.Path(name).read_text()) for name in ("ours.json", "signature.json"))
    del ours["messageSignature"]["signature"], theirs["messageSignature"]["signature"]
    assert ours == theirs


def test_a_signature_of_flower_counts():
    key = ed25519.Ed25519PrivateKey.generate()
    save(key)
    run("app build app")
    message = asymmetric_ed25519.create_message_to_sign(bytes.fromhex(bundle.pack(APP).digest[7:]), 1700)
    signature = base64.urlsafe_b64encode(key.sign(message)).decode().rstrip("=")
    answer = {"verifications": [{"public_key_id": "fpk_1", "signature": signature, "signed_at": 1700}]}
    pathlib.Path("flower.json").write_text(json.dumps(answer, indent=2), encoding="utf-8-sig", newline="\r\n")
    run("app verify app.fab --key board.pub --signature flower.json")
    assert isinstance(decided(options="--signature flower.json"), decision.Allowed)


@pytest.mark.parametrize("options", ["", "--review approved --reviewer Zoë"])
@pytest.mark.parametrize(
    "generate", [ed25519.Ed25519PrivateKey.generate, lambda: rsa.generate_private_key(65537, 2048)]
)
def test_a_signature_reaches_the_edge_and_changes_neither_app_nor_training(generate, options):
    save(generate())
    before = applied_spec()
    assert "the training has no such signature" in decided().message
    run(f"app sign app --key board.key {options}")
    assert [signature.key for signature in decided().signed_by] == ["board"]
    assert runs.digest(applied_spec()) == runs.digest(before)


def test_a_rejection_is_no_signature_and_outweighs_one():
    run("app sign app --key board.key --to earlier.json")
    run("app sign app --key board.key --review Rejected --reviewer Ada --note leaks")
    assert "Rejected by Ada" in run("app verify app --key board.pub", 1).stdout
    assert '"board" has rejected' in decided().message
    assert '"board" has rejected' in decided(options="--signature earlier.json").message


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"image": "other/client:1"}, "only in the edge's own client image"),
        ({"client_app": "other:app"}, "installed in an image has no signature"),
        ({"use": decision.Use.SERVICE, "predictor": "other:run"}, "Remove spec.predictor"),
        ({"app_digest": "sha256:" + "0" * 64}, "no such signature"),
        ({"config_maps": {}}, "has no such public key"),
        (
            {"rules": [{"name": "all"}, {"name": "no", "effect": "Deny", "apps": RULE["apps"]}]},
            'denies apps signed by "board"',
        ),
    ],
)
def test_a_signature_allows_no_more_than_was_signed(changes, expected):
    run("app sign app --key board.key")
    assert expected in decided(**changes).message


def test_a_key_counts_only_if_the_rule_names_it_and_it_is_no_comment():
    assert "no such signature" in decided(options="--signature signature.json").message
    assert signatures.public_keys("# " + pathlib.Path("board.pub").read_text()) == ()


def test_a_key_after_megabytes_without_spaces_is_found():
    """An unbounded search would take longer than the limit for a test."""
    text = "ssh-" * 2**19 + "\n" + pathlib.Path("board.pub").read_text()
    assert len(signatures.public_keys(text)) == 1


def test_a_change_after_signing_is_reported():
    run("app sign app --key board.key")
    (APP / "more.py").touch()
    assert "have it signed again" in run("apply training.yaml --dry-run=client").stderr
    assert "has changed since it was signed" in run("app verify app --key board.pub", 1).stderr


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("sign app --key board.pub", "is not a private key"),
        ("sign app --key board.key --to board.key", "exists"),
        ("sign app --key board.key --to app/signature.json", "would change the app"),
        ("sign app --key board.key --reviewer Ada", "needs both"),
        ("verify app --key board.key", "has no public key"),
        ("verify app --key board.pub --signature training.yaml", "neither a Sigstore bundle"),
    ],
)
def test_a_mistake_is_named(command, expected):
    assert expected in run(f"app {command}", 2).stderr


def test_a_damaged_review_raises_nothing_and_states_nothing_new():
    digest, keys = bundle.pack(APP).digest, {"cosign": (COSIGN / "cosign.pub").read_text()}
    document = (COSIGN / "review.json").read_text()
    original = signatures.verify(digest, [document], keys)
    generator = random.Random(3)
    for _ in range(500):
        offset = generator.randrange(len(document))
        damaged = document[:offset] + generator.choice('A9"{[é') + document[offset + 1 :]
        assert signatures.verify(digest, [damaged, "[" * 5000, "null"], keys) in ((), original)
