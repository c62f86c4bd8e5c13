"""Tests for model URLs against a real API server: which ones it accepts, and the message for the others."""

from __future__ import annotations

import pytest

from federation.api.fields import model_urls
from federation.kube import client, errors
from tests.fakes import resources


async def test_the_server_says_what_is_no_store(api: client.Client) -> None:
    """In the words that the same manifest gets without Kubernetes; what is in the URL is not repeated."""
    for url in (
        "zip://x::s3://bucket/x.zip", "memory://models", "https://example.org/models",
        "sftp://me:hush@host/models", "abfs://models/x?sig=hush", "abfs://models:hush@account/x",
    ):  # fmt: skip
        with pytest.raises(errors.Invalid) as refused:
            await api.create(
                resources.training("stored-elsewhere", "default", model={"store": url}), dry_run=True
            )
        assert model_urls.refusal(url) in str(refused.value)
        assert "hush" not in str(refused.value)
    with pytest.raises(errors.Invalid, match="endpoint is for a store s3://"):
        await api.create(
            resources.training(
                "stored-elsewhere", "default", model={"store": "gs://models", "endpoint": "https://10.0.0.5"}
            ),
            dry_run=True,
        )


async def test_the_server_takes_every_other_url(api: client.Client) -> None:
    """Whether its package is there, only the aggregator knows."""
    for url in ("sftp://10.0.0.5/models", "gs://models", "abfs://models@account.dfs.core.windows.net/x"):
        await api.create(
            resources.training("stored-elsewhere", "default", model={"store": url}), dry_run=True
        )
