"""Runs the manual's commands that sign and verify an app with cosign, in both directions."""

from __future__ import annotations

import os
import re
import socket
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from tools import conda

pytestmark = [pytest.mark.process, pytest.mark.full]

ROOT = Path(__file__).resolve().parents[3]


@pytest.mark.promise("The manual's cosign commands work in both directions, without Sigstore's servers")
def test_the_commands_of_the_manual_work(tmp_path: Path) -> None:
    if not (cosign := conda.program("cosign")):
        pytest.skip("there is no cosign; install it, or micromamba")
    _, section = (ROOT / "docs/edge/approvals.md").read_text("utf-8").split("\n## Trust a reviewer\n")
    blocks = re.findall(r"(?:^ {4}.*\n)+", section, re.MULTILINE)
    with_hanse, with_cosign, verifying = map(textwrap.dedent, blocks)
    of_signature, of_review = verifying.splitlines()
    signatures = tmp_path / "mine/app/.signatures"

    with socket.create_server(("127.0.0.1", 0)) as proxy:  # it would get each request for another host
        address = f"http://127.0.0.1:{proxy.getsockname()[1]}"
        environment = os.environ | dict.fromkeys(("HTTPS_PROXY", "HTTP_PROXY", "TUF_MIRROR"), address)
        environment |= {
            "NO_PROXY": "",
            "no_proxy": "",
            "TUF_ROOT": str(tmp_path / "tuf"),
            "COSIGN_PASSWORD": "",
        }
        environment["PATH"] = f"{Path(sys.executable).parent}:{Path(cosign).parent}:{os.environ['PATH']}"

        def run(commands: str, exit_code: int = 0) -> str:
            shell = subprocess.run(
                ["bash", "-e", "-c", f"exec 2>&1\n{commands}"],
                cwd=tmp_path,
                env=environment,
                capture_output=True,
                text=True,
            )
            assert shell.returncode == exit_code, f"{commands}\n{shell.stdout}"
            return shell.stdout

        def signed(commands: str) -> str:
            """Return the only file that Hanse has written."""
            run(f"rm -rf {signatures}\n{commands}")
            (file,) = signatures.iterdir()
            return str(file)

        run(f"mkdir mine; cp -R {ROOT}/simulations/hospitals/app mine/app")
        assert "Ada" in run(with_cosign)
        run("hanse app verify mine/app --key cosign.pub --signature signature.json")

        approval = signed(re.sub(r"(?m)^kubectl .*$", "", with_hanse))
        assert "Verified OK" in run(of_review.replace("FILE", approval))
        signature = signed("hanse app sign mine/app --key board.key")
        assert "Verified OK" in run(of_signature.replace("FILE", signature))
        rejection = signed("hanse app sign mine/app --key board.key --review Rejected --reviewer Ada")
        for command in (of_signature, of_review):
            assert "Verified OK" in run(command.replace("FILE", rejection)), "as the manual warns"
        assert "eject" in run("hanse app verify mine/app --key board.pub", exit_code=1)

        proxy.setblocking(False)
        with pytest.raises(BlockingIOError):
            proxy.accept()
