"""`hanse apply` knows beforehand which images the hub refuses, if the user may read its settings."""

from __future__ import annotations

from pathlib import Path

import yaml

from hanse.common.installed import bundled
from hanse.common.session.session import Session
from hanse.hub.submitting import allowed_images
from tests.fakes import api_server


async def test_only_an_image_outside_the_hubs_patterns_gets_a_warning(tmp_path: Path) -> None:
    deployment, settings = (
        next(
            manifest
            for manifest in yaml.safe_load_all((bundled.MANIFESTS / "hub/base" / file).read_text())
            if manifest["kind"] == kind
        )
        for file, kind in (("deployment.yaml", "Deployment"), ("configuration.yaml", "ConfigMap"))
    )
    variables = deployment["spec"]["template"]["spec"]["containers"][0]["env"]
    variables.append({"name": "HANSE_AGGREGATOR_IMAGES", "value": "ours/*"})
    trainings = [{"server": {"image": image}} for image in ("ours/a", "theirs/b")]
    async with api_server.ApiServer(tmp_path) as server, Session(server.kubeconfig).connected() as session:
        await session.api.create(deployment)
        await session.api.create(settings)

        (warning,) = await allowed_images.warnings(session, trainings)

        assert warning.startswith("the hub will refuse theirs/b.")
        server.only_namespace = "cardiology"
        (unknown,) = await allowed_images.warnings(session, trainings)
        assert unknown.startswith("not checked: whether the hub allows ours/a, theirs/b")
