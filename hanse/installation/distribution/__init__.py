"""Builds the forms in which Hanse is installed: for a release, a lab and a machine's service.

- `source` copies Hanse's own files, and `wheels` installs the locked packages.
- `images` makes container images from these and from the packages of `debian`.
- `package_layer` installs a lock for the Dockerfile.
- `cache` keeps what was built. A lab keeps its programs there too.
"""
