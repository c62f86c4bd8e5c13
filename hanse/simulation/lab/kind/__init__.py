"""Creates a lab with kind, for machines that have Docker. `provider` runs the commands that `commands`
returns.
"""

from hanse.simulation.lab.kind.provider import Kind, missing

__all__ = ["Kind", "missing"]
