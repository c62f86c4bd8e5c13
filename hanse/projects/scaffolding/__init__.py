"""What `hanse new` writes: a project with an app, manifests, and data that is divided among edges.

Start reading in `projects`.
"""
