"""The step of the wheel's build that copies manifests, CRDs, examples and locks into the package `hanse`.

pyproject.toml names this command. hanse/common/installed/bundled.py selects the files, and finds them again.
"""

import runpy
import shutil
from pathlib import Path

from setuptools.command.build_py import build_py

# Not imported: the package needs libraries that a build's environment lacks.
BUNDLED = runpy.run_path(str(Path(__file__).resolve().parents[1] / "hanse/common/installed/bundled.py"))


class BuildPy(build_py):
    def run(self) -> None:
        super().run()
        if self.editable_mode:  # an editable installation reads the files in the clone
            return
        target = Path(self.build_lib, BUNDLED["INSTALLED_AT"])
        shutil.rmtree(target, ignore_errors=True)  # of an earlier build
        for path in BUNDLED["files"]():
            (target / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(BUNDLED["ROOT"] / path, target / path)

    def get_source_files(self) -> list[str]:
        """What the source archive needs to build the wheel."""
        bundled = [path.as_posix() for path in BUNDLED["files"]()]
        return [*super().get_source_files(), *bundled, "tools/bundling.py"]
