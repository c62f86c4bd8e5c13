"""An app whose predictor takes and returns a file: the mask of a scan is its bytes in reverse."""

from pathlib import Path

from tests.process import federations

PYPROJECT = federations.PYPROJECT + '[tool.hanse]\npredictor = "tiny.client_app:Segmenter"\n'
PREDICTOR = """

class Segmenter:
    inputs = {"scan": ("FILE", [".nii.gz", ".nii"]), "factor": "FP64"}
    outputs = {"mask": ("FILE", [".nii.gz"]), "volume": "FP64", "kind": "BYTES"}
    optional = {"factor"}

    def __init__(self, arrays):
        pass

    def __call__(self, inputs, directory):
        scan, mask = inputs["scan"], directory / "any-name.nii.gz"
        content = scan.read_bytes()
        scan.write_bytes(b"")
        mask.write_bytes(content[::-1])
        if content.startswith(b"torn"):
            raise EOFError(f"{scan} ends early")
        if content.startswith(b"exit"):
            raise SystemExit(3)
        if content.startswith(b"/"):
            mask = content.decode()
        volume = len(content) * inputs.get("factor", 1.0)
        return {"mask": mask, "volume": volume, "kind": "".join(scan.suffixes)}

    def warnings(self, inputs):
        if inputs.get("factor", 1) > 9:
            yield 0, "the factor is über 9"
"""


def build_predictor() -> object:
    names: dict = {}
    exec(PREDICTOR, names)
    return names["Segmenter"]({})


def write_project(directory: Path) -> Path:
    spec = {"app": {"source": {"path": "app"}, "runConfig": {"rounds": 1}}}
    code = federations.CLIENT_APP + PREDICTOR
    project = federations.SimulationFiles(federations.honest(2), spec, client_app=code).write(directory)
    (project / "app/pyproject.toml").write_text(PYPROJECT)
    return project
