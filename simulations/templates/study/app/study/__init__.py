"""A regression, Table 1 and survival curves of all sites' rows together. Only sums leave a site.

An owner reads `client_app`, which has all that leaves. `site` hands the model to the edge's check of
disclosure. `formulas` decides what a formula may compute, and `families` and `descriptions` add up the rows.
The other modules run at the hub; begin in `server_app`.
"""
