"""Programs that only tests need, each with the Go module that pins it.

`hanse.simulation.lab.programs.ensure_program` obtains one.
"""

from pathlib import Path

from hanse.simulation.lab.kind import commands
from hanse.simulation.lab.releases import Packages, Program


def _pinned(name: str, package: str, *, group: str = "", **further: object) -> Program:
    return Program(name, group or name, Path(__file__).with_name(name), package, versioned=False, **further)


HELM = _pinned("helm", "helm.sh/helm/v4/cmd/helm")
KIND = _pinned("kind", "sigs.k8s.io/kind", packages=Packages("kind", "kubernetes-kind", commands.OLDEST_KIND))
METRICS_SERVER = _pinned(
    "metrics-server", "sigs.k8s.io/metrics-server/cmd/metrics-server", is_optimized=False
)
KUEUE = _pinned("kueue", "sigs.k8s.io/kueue/cmd/kueue", is_optimized=False)
FLUX = _pinned(
    "kustomize-controller", "github.com/fluxcd/kustomize-controller", group="flux", is_optimized=False
)
