"""What the installations of a hub, an edge and a lab share.

`distribution` builds the images, and `image_tags` names them. `edge_manifests` builds an edge's manifests
from a hub's invitation, `applying` applies manifests, and `upgrades` refuses a skipped version.
"""
