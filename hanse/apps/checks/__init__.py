"""Finds before a run what would make an app fail, resume wrongly, or carry files that it should not.

`probe` imports the app in a child process, and most other modules only read its source. `readiness` collects
what the app would lack on clusters.
"""
