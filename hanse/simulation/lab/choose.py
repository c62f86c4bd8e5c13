"""Chooses the provider for a lab: kind if Docker works, bare on Linux as root. Otherwise it reports what is
missing.
"""

from __future__ import annotations

from pathlib import Path

from hanse.simulation.lab import base, interface, programs, releases, state
from hanse.simulation.lab.bare.provider import Bare
from hanse.simulation.lab.kind import Kind

_PROVIDERS: dict[interface.Provider, type[base.Lab]] = {
    interface.Provider.KIND: Kind,
    interface.Provider.BARE: Bare,
}

Machine = dict[interface.Provider, str]
"""For each provider, why it does not work on this machine; empty if it does."""


def provider(machine: Machine, requested: interface.Provider | None) -> interface.Provider:
    """Return the requested provider, or the first one that works.

    Raises: interface.LabError that says what is missing.
    """
    if requested is not None:
        if reason := machine[requested]:
            raise interface.LabError(reason)
        return requested
    for candidate in _PROVIDERS:
        if not machine[candidate]:
            return candidate
    reasons = "; ".join(machine[candidate] for candidate in _PROVIDERS)
    raise interface.LabError(f"no lab can run on this machine: {reasons}")


def kubernetes(lab_provider: interface.Provider) -> str:
    """Return the minor version for a new lab: one that starts without a build of Kubernetes."""
    return releases.NEWEST if lab_provider is interface.Provider.KIND else programs.quickest_minor()


def inspect_machine() -> Machine:
    """Ask each provider whether it works."""
    return {name: lab_class.missing() for name, lab_class in _PROVIDERS.items()}


def lab(name: str, directory: Path | None = None, requested: interface.Provider | None = None) -> base.Lab:
    """Return the lab with this name. Its provider is the one that created it, otherwise `requested`,
    otherwise the first that works.

    `directory` contains all labs (default: the user's state directory).

    Raises: interface.LabError.
    """
    interface.LabSpec(name, (), "")  # this checks the name
    saved_state = state.State(name, directory).read()
    chosen = provider(inspect_machine(), requested) if saved_state is None else saved_state[1]
    if requested is not None and chosen is not requested:
        raise interface.LabError(
            f"lab {name} is of the provider {chosen}; take it down first (`hanse lab down`), "
            "or take another --name"
        )
    return _PROVIDERS[chosen](name, directory)
