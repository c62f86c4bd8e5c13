"""Fetches an app's wheels and files and builds its environment, in a pod of its own.

build_request  what the agent tells the pod, and what the pod answers
fetching       runs in the agent's image, and alone writes to the edge's store

Before them, `federation.apps.image_probe` runs in the client's image. The pod mounts no dataset. No code of
a package runs in it. `agent.clients.environments` starts it.
"""
