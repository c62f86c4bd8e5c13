"""A hub administrator's tasks: installation, the CA, join tokens, clusters and teams."""
