"""A regression, Table 1 and survival curves of all sites' rows together. Only sums leave a site.

An owner reads `client_app`, which has all that leaves, and `site`, which has the limits. `formulas` decides
what a formula may compute, and `families` and `descriptions` add up the rows. `server_app`, `fitting`,
`results` and `figures` run at the hub.
"""
