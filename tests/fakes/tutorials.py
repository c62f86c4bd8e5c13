"""Follows a tutorial of the manual as a reader does.

An indented block is typed into a shell. A fenced block with a language is saved under the last name that
the text before it gives in backticks. A fenced block without a language shows lines that are printed.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import textwrap
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SLOPE_OF_START_PAGE = 2 - 2 * (1 - 0.5 * 1.3534) ** 5
"""The model of start/train.md: five steps of 0.5 toward a slope of 2, where the mean of x * x is 1.3534."""
_BLOCK = re.compile(
    r"(?:`(?P<path>[^`\n]+)`:\n\n)?^```(?P<language>\w*)\n(?P<fenced>(?s:.*?))^```$"
    r"|(?P<typed>(?:^ {4}.*\n)+)",
    re.MULTILINE,
)


def follow(page: str, directory: Path, prelude: str = "") -> tuple[list[str], list[str]]:
    """Return the lines that the page shows, and those that its commands print. page: below docs/."""
    script, shown = ["exec 2>&1", prelude], []
    for block in _BLOCK.finditer((ROOT / "docs" / page).read_text("utf-8")):
        if block["typed"]:
            script.append(textwrap.dedent(block["typed"]))
        elif not block["language"]:
            shown += [line for line in block["fenced"].splitlines() if line != "…"]
        elif block["path"]:
            script.append(f"cat > {block['path']} <<'END'\n{block['fenced']}END")
    environment = os.environ | {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "XDG_STATE_HOME": str(directory / "user-state"),
        "COLUMNS": "200",
    }
    shell = subprocess.run(
        ["bash", "-e", "-c", "\n".join(script)],
        cwd=directory,
        env=environment,
        capture_output=True,
        text=True,
    )
    assert shell.returncode == 0, shell.stdout
    return shown, shell.stdout.splitlines()
