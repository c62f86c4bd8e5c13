"""Asks an API server who the user is."""

from __future__ import annotations

from federation.kube import client, errors


async def own_name(api: client.Client) -> str:
    """Return the user's name, as `kubectl auth whoami` does; empty if the API server does not say."""
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview", "metadata": {}}
    try:
        answer = await api.create(review)
    except (errors.Forbidden, errors.NotFound):
        return ""
    return str(answer["status"]["userInfo"].get("username", ""))
