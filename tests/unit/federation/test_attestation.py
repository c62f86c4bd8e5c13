"""Reports of a pretended chip, an owner's rule and list, and what a confidential aggregator follows."""

import contextlib
import datetime as dt
import json
import pathlib
import random
import re
from typing import Any

import pytest
from cryptography import x509
from typer.testing import CliRunner

from coordinator.aggregator.confidential import confinement
from edge_agent.policy import decision
from federation.api import gate_terms
from federation.attestation import coco, guest_policy, snp
from federation.runtime import interface
from federation.trust import certificates
from hanse.cli import root
from tests.fakes import confidential, pretended_chip
from tests.unit.federation.policy.member_rules import LAX, decide

NOW = dt.datetime(2026, 12, 1, tzinfo=dt.UTC)
STRICT = {"name": "attested", "privacy": {"attestation": {}}}


def verified(now: dt.datetime = NOW, **machine: Any) -> snp.Report:
    answer = pretended_chip.Machine(**machine).evidence(b"a")
    return snp.verify(*coco.read(answer), confidential.roots(), now)


@pytest.mark.parametrize("year", [2019, 2046])
def test_a_chips_certificate_counts_only_between_its_dates(year: int) -> None:
    with pytest.raises(snp.NotAttested, match=f"valid from 2020-01-01 to 2045-01-01, .* is {year}-06-01"):
        verified(dt.datetime(year, 6, 1, tzinfo=dt.UTC))


@pytest.mark.filterwarnings("error")
def test_the_serial_number_0_of_amd_never_reaches_cryptography() -> None:
    with pytest.raises((Warning, ValueError), match="serial"):
        x509.load_der_x509_certificate(pretended_chip.manufacturer()[1])
    assert verified().tcb_line == pretended_chip.TCB_LINE


@pytest.mark.parametrize(
    ("machine", "cause"),
    [
        ({"policy": 0xB0000}, "debugged"),
        ({"policy": 0x70000}, "migration agent"),
        ({"vmpl": 1}, "privileged"),
        ({"snp": 24}, "another chip or firmware"),
        ({"chip_id": b"x" * 64}, "another chip or firmware"),
        ({"attaches_certificate": False}, "no certificate"),
    ],
)
def test_a_signed_report_of_an_unsafe_guest_is_refused(machine: dict[str, Any], cause: str) -> None:
    with pytest.raises(snp.NotAttested, match=cause):
        verified(**machine)


def test_a_guest_that_began_on_older_firmware_has_that_version() -> None:
    assert verified(snp_at_launch=7).tcb["snp"] == 7


def test_changed_bytes_are_refused_without_another_error() -> None:
    rng, answer, roots = random.Random(33), pretended_chip.Machine().evidence(b"a"), confidential.roots()
    report, certificate = coco.read(answer)

    def flipped(content: bytes, end: int) -> bytes:
        damaged = bytearray(content)
        damaged[rng.randrange(end)] ^= 1 << rng.randrange(8)
        return bytes(damaged)

    for _ in range(200):
        with pytest.raises(snp.NotAttested):
            snp.verify(flipped(report, snp.FIELDS["s"].stop), certificate, roots, NOW)
        with pytest.raises(snp.NotAttested):
            snp.verify(report, flipped(certificate, len(certificate) // 2), roots, NOW)
        with contextlib.suppress(snp.NotAttested):
            assert len(coco.read(flipped(answer, len(answer)))[0]) == snp.REPORT_BYTES


def test_only_amds_keys_are_shipped() -> None:
    shipped = {family: certificates.fingerprint(ark)[-16:] for family, ark in snp.amd_roots().items()}
    assert shipped == {"Milan": "358293fd8c0bac1b", "Genoa": "11bc90ec6e828521", "Turin": "479636a6ae3b3185"}


def test_the_command_takes_no_root_from_the_directory(tmp_path: pathlib.Path) -> None:
    (tmp_path / "chain.pem").write_text(pretended_chip.manufacturer()[0])
    (tmp_path / "pod.json").write_bytes(pretended_chip.Machine().evidence(b"a"))
    (tmp_path / "short.bin").write_bytes(b"\2")
    result = CliRunner().invoke(root.app, ["gate", "evidence", str(tmp_path), "-o", "json"])
    assert result.exit_code == 1
    assert json.loads(result.stdout) == {
        "pod.json": {"refused": "its chip has no certificate (VCEK) of AMD"},
        "short.bin": {"refused": "its report is not one of SEV-SNP"},
    }


def test_the_command_takes_one_report_with_the_certificates_beside_it(tmp_path: pathlib.Path) -> None:
    report, certificate = coco.read(pretended_chip.Machine().evidence(b"a"))
    for name, content in {"report": report, "vcek.der": certificate, "other.bin": b""}.items():
        (tmp_path / name).write_bytes(content)
    result = CliRunner().invoke(root.app, ["gate", "evidence", str(tmp_path / "report")])
    assert result.stdout == "report\n  refused: its chip has no certificate (VCEK) of AMD\n"


def test_the_guests_policy_is_the_one_that_released_gates_expect() -> None:
    settings = guest_policy.AttestedSettings(
        **dict.fromkeys(guest_policy.AttestedSettings.model_fields, confidential.IMAGE)
    )
    assert guest_policy.host_data(settings).hex()[:16] == "443acf2b8816fbce"


def test_neither_the_hub_nor_a_laxer_rule_drops_attestation() -> None:
    assert "Set spec.confidential" in decide(LAX, STRICT).message
    assert (
        "Set spec.confidential"
        in decide(
            STRICT | {"serve": "Allow"}, use=decision.Use.EVALUATION, strategy="Evaluation", rounds=1
        ).message
    )
    assert decide(LAX, STRICT, confidential=True).attestation.known_members == 3
    assert decide(LAX, confidential=True).attestation.known_members == 1
    assert decide(LAX).attestation is None
    assert "has 0 of 2 keys" in decide(STRICT, confidential=True, config_maps={}).message


def test_a_list_is_read_as_people_write_it() -> None:
    entries = {
        "measurements": f"\ufeff# Kata\r\n\r\n {pretended_chip.MEASUREMENT.upper()}\t# 2 CPUs\r\n",
        "images": f"registry.example/hanse:1@{confidential.IMAGE}\n",
        "minimumTcb": "genoa:  snp=23\nGenoa: snp 4",
    }
    untidy, plain = (
        decide(LAX, confidential=True, config_maps={gate_terms.AGGREGATORS: listed}).attestation
        for listed in (entries, confidential.LIST)
    )
    assert untidy == plain


def test_a_list_takes_hexadecimal_versions_and_several_values_in_one_argument() -> None:
    entries = {
        "measurements": f"{'a' * 96}, {'b' * 96}",
        "minimumTcb": "Genoa: SNP: 0x17, microcode 084; Turin: fmc 1,",
    }
    demand = decide(LAX, confidential=True, config_maps={gate_terms.AGGREGATORS: entries}).attestation
    assert demand.measurements == ("a" * 96, "b" * 96)
    assert demand.minimum_tcb == {"Genoa": {"snp": 23, "microcode": 84}, "Turin": {"fmc": 1}}


@pytest.mark.parametrize(
    ("entries", "cause"),
    [
        ({"roots": "-----BEGIN"}, "has the entry roots"),
        ({"images": "\nhanse:latest"}, "line 2 of images"),
        ({"minimumTcb": "Genoa: snp 23, ucode 84"}, "line 1 of minimumTcb"),
        ({"minimumTcb": "Genoa: snp 23; microcode 84"}, "line 1 of minimumTcb"),
        ({"minimumTcb": "Genoa: microcode 840"}, "versions end at 255"),
        ({"minimumTcb": "Genoa: microcode 0x0A101154"}, "last byte"),
        ({"minimumTcb": "Genoa: fmc 1"}, "only Turin has"),
        ({"measurements": f"{'a' * 96}," * 300}, "more than 256 values"),
        ({"measurements": "\n" * 300}, "more than 256 lines"),
    ],
)
def test_a_wrong_list_refuses_the_training(entries: dict[str, str], cause: str) -> None:
    assert cause in decide(LAX, confidential=True, config_maps={gate_terms.AGGREGATORS: entries}).message


def test_an_aggregator_follows_only_its_own_configuration_and_no_paths_of_it(tmp_path: pathlib.Path) -> None:
    text = confidential.configuration(journal_directory="/run/hanse/app")
    digest = confinement.settings_of(text).digest
    config, _ = confinement.confine(text, digest, tmp_path)
    assert config.journal_path.is_relative_to(tmp_path)
    assert config.credential_directory.is_relative_to(tmp_path)
    for changes, cause in (
        ({}, "not the one for which"),
        ({"app_digest": ""}, "must have a digest"),
        ({"model_store": "reference://models"}, "needs s3://"),
        ({"first_model": {"url": "file:///tmp"}}, "needs s3://"),
    ):
        with pytest.raises(ValueError, match=cause):
            confinement.confine(confidential.configuration(**changes), digest, tmp_path)


@pytest.mark.parametrize(
    ("installed", "chosen"),
    [
        (["kata-qemu-snp"], "kata-qemu-snp"),
        (["kata-qemu-snp-runtime-rs"], "kata-qemu-snp-runtime-rs"),
        (["kata-qemu-snp", "kata-qemu-snp-runtime-rs"], "kata-qemu-snp"),
    ],
)
async def test_the_hub_takes_the_runtime_of_kata_that_it_has(installed: list[str], chosen: str) -> None:
    assert (await confidential.pod(runtime_classes=installed))["spec"]["runtimeClassName"] == chosen


async def test_the_hubs_pod_has_only_what_its_policy_names() -> None:
    pod = await confidential.pod()
    rules, (container,) = confidential.policy_of(pod), pod["spec"]["containers"]
    assert json.dumps(container["command"]) in rules
    assert all(f'"{mount["mountPath"]}"' in rules for mount in container["volumeMounts"])
    assert all("secret" in volume or volume["emptyDir"]["medium"] for volume in pod["spec"]["volumes"])
    (free,) = re.findall("free_variables := `(.*)`", rules)
    for variable in confidential.variables_of(pod):
        assert f'"{variable}"' in rules or re.match(free, variable), variable
    with pytest.raises(interface.WorkloadImpossible, match="NAME@sha256"):
        await confidential.pod("hanse/coordinator:1")
