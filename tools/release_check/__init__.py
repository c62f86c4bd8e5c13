"""`make release-check`: all that a version must pass before it gets its tag, in parts that run alone.

`parts` divides the tests, and `running` runs one part. `make test-all` runs the same parts on the newest
Kubernetes, and one more with the weekly tests.
"""
