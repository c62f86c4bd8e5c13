"""The checks of `hanse doctor`. Start reading in `hub_checks` or `edge_checks`."""
