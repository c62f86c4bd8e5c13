"""What the library asks of a cluster's API server, and how it explains a refusal."""
