"""The few API calls that the lab itself needs. Hanse uses `federation.kube` instead."""

from __future__ import annotations

import http.client
import json
import ssl
from typing import Any

from hanse.simulation.lab import interface
from hanse.simulation.lab.bare import pki

_TIMEOUT_SECONDS = 60.0


class Api:
    """One API server, with an administrator's credentials, through a forwarded port of this machine."""

    def __init__(self, listen: int, credentials: pki.Pki) -> None:
        self._port = listen
        self._context = ssl.create_default_context(cafile=str(credentials.file("ca.crt")))
        user = pki.ADMINISTRATOR
        self._context.load_cert_chain(credentials.file(f"{user}.crt"), credentials.file(f"{user}.key"))

    def request(
        self, method: str, path: str, body: dict[str, Any] | None = None
    ) -> tuple[int, dict[str, Any]]:
        """Return the status and the document of the response. Raises: OSError if there is no response."""
        connection = http.client.HTTPSConnection(
            "127.0.0.1", self._port, timeout=_TIMEOUT_SECONDS, context=self._context
        )
        try:
            data = None if body is None else json.dumps(body).encode()
            connection.request(method, path, body=data, headers={"Content-Type": "application/json"})
            response = connection.getresponse()
            document = json.loads(response.read() or b"{}")
            return response.status, document
        except (http.client.HTTPException, ValueError) as error:
            raise OSError(f"no answer from the API server: {error!r}") from error
        finally:
            connection.close()

    def create(self, collection: str, document: dict[str, Any]) -> None:
        """Create the object, unless it exists. Raises: OSError without a response; interface.LabFailed if the
        server refuses.
        """
        status, answer = self.request("POST", collection, document)
        if status not in (200, 201, 409):
            raise interface.LabFailed(
                f"the API server refuses {document['kind']} {document['metadata']['name']}: "
                f"{answer.get('message', status)}"
            )

    def problem(self, node: str) -> str:
        """Return what prevents pods from running on the node; empty if nothing does."""
        try:
            status, body = self.request("GET", f"/api/v1/nodes/{node}")
            if status != 200:
                return "the node has not registered yet" if status == 404 else f"the API server says {status}"
            for condition in body["status"].get("conditions", []):
                if condition["type"] == "Ready" and condition["status"] != "True":
                    return f"the node is not ready: {condition['message']}"
            if not any(condition["type"] == "Ready" for condition in body["status"].get("conditions", [])):
                return "the node has not said yet whether it is ready"
            if any(
                taint["key"] == "node.kubernetes.io/not-ready" for taint in body["spec"].get("taints", [])
            ):
                return "the node accepts no pods yet"
            status, _ = self.request("GET", "/api/v1/namespaces/default/serviceaccounts/default")
            return "" if status == 200 else "the namespace default has no service account yet"
        except OSError as error:
            return f"the API server does not answer: {error}"

    def version(self) -> str:
        """Return the version, such as v1.36.3; empty if there is no response."""
        try:
            status, body = self.request("GET", "/version")
        except OSError:
            return ""
        return str(body.get("gitVersion", "")) if status == 200 else ""
