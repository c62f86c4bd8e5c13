"""Writes the sites' CSV files from a clone of https://github.com/numenta/NAB.

python simulations/sensors/make_data.py PATH/TO/NAB
"""

import collections
import csv
import statistics
import sys
from pathlib import Path

SOURCES = {
    "office": ("realKnownCause/ambient_temperature_system_failure.csv", "temperature"),
    "machine": ("realKnownCause/machine_temperature_system_failure.csv", "temperature"),
    "servers": ("realKnownCause/cpu_utilization_asg_misconfiguration.csv", "cpu"),
    "road": ("realTraffic/occupancy_t4013.csv", "occupancy"),
}


def write_hourly_means(source: Path, sensor: str, target: Path) -> None:
    """Write the mean of each hour that has readings, with two decimals."""
    readings_by_hour = collections.defaultdict(list)
    with source.open(newline="", encoding="utf-8") as file:
        for row in csv.DictReader(file):
            readings_by_hour[row["timestamp"].partition(":")[0]].append(float(row["value"]))
    lines = [f"{hour}:00,{statistics.fmean(values):.2f}" for hour, values in sorted(readings_by_hour.items())]
    target.write_text("\n".join([f"time,{sensor}", *lines, ""]), "utf-8")


if __name__ == "__main__":
    for site, (name, sensor) in SOURCES.items():
        target = Path(__file__).parent / "edges" / site / "readings.csv"
        write_hourly_means(Path(sys.argv[1], "data", name), sensor, target)
