"""Runs the cells of a notebook, or a script as one cell. As in Jupyter, an event loop is running."""

import ast
import asyncio
import json
import sys
from pathlib import Path

from tests.process import patient


def sources(file: Path) -> list[str]:
    if file.suffix != ".ipynb":
        return [file.read_text()]
    cells = json.loads(file.read_text())["cells"]
    return ["".join(cell["source"]) for cell in cells if cell["cell_type"] == "code"]


async def execute(file: Path) -> None:
    variables: dict[str, object] = {}
    for source in sources(file):
        *statements, last = ast.parse(source).body
        exec(compile(ast.Module(statements, []), file, "exec"), variables)
        exec(compile(ast.Interactive([last]), file, "single"), variables)


if __name__ == "__main__":
    patient.wait_for_processes()
    asyncio.new_event_loop().run_until_complete(execute(Path(sys.argv[1])))
