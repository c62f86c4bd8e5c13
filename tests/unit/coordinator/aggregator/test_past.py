"""A lost state ends a training by default, unless its run began under 0.12.0."""

from pathlib import Path

import pytest

from coordinator.aggregator import config, past, progress_collector
from coordinator.aggregator.journal import database, entries, reader, schema
from federation.system.version import VERSION
from tests.fakes import specs


@pytest.mark.parametrize(
    ("is_of_0_12", "client", "stops"),
    [(False, {}, True), (True, {}, False), (True, {"onStateLoss": "Fail"}, True)],
)
def test_the_default_depends_on_where_the_run_began(tmp_path: Path, is_of_0_12, client, stops) -> None:
    spec = specs.spec(client=client)
    settings = config.AggregatorConfig(
        namespace="cardiology",
        name="hospitals",
        uid="u1",
        spec=spec.manifest(),
        hub_address="127.0.0.1:1",
        hub_server_name="coordinator.hanse.local",
        credential_directory=tmp_path / "credentials",
        trust_domain="hanse.local",
        work_directory=tmp_path,
        model_store=(tmp_path / "models").as_uri(),
    )
    if is_of_0_12:
        facts = {"training": settings.title, "uid": settings.uid, "app": settings.app_digest}
        journal = database.Journal(settings.journal_path, facts)
        journal.append(entries.Resumed(at_unix=1.0))
        journal.commit()
        journal.close()
    for _ in range(2):  # the second process finds the entries of the first
        recovered = past.recover(settings, spec, progress_collector.Collector())
        recovered.journal.append(entries.Resumed(at_unix=2.0))
        recovered.journal.commit()
        recovered.journal.close()
        assert bool(recovered.fatal_losses) == stops
        facts = reader.read(settings.journal_path).facts
        assert facts[schema.FIRST_VERSION] == ("0.12.0" if is_of_0_12 else VERSION)
