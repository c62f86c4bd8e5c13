"""Asks an exported text model through transformers' `pipeline`."""

from __future__ import annotations

import importlib.util
import json
import subprocess
import sys
import sysconfig
from pathlib import Path
from typing import Any

QUESTION = "Our new lamp was charged twice."
WITHOUT_HANSE = """
import importlib.util, json, sys
sys.path.append(sys.argv[1])
assert importlib.util.find_spec("federation") is None
import transformers
task, directory, text, options = json.loads(sys.argv[2])
print(json.dumps(transformers.pipeline(task, directory)(text, **options)[0]))
"""


def ask_pipeline(task: str, results: Path, text: str = QUESTION, **options: object) -> dict[str, Any]:
    """Without `site`, Python has the libraries, and lacks the path by which it finds Hanse."""
    assert importlib.util.find_spec("federation")
    question = json.dumps([task, str(results), text, options])
    command = [sys.executable, "-I", "-S", "-c", WITHOUT_HANSE, sysconfig.get_path("purelib"), question]
    return json.loads(subprocess.check_output(command, cwd=results.parent))
