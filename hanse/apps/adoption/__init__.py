"""Makes an app of the Flower code that a user already has, for `hanse new --app`. None of that code runs.

- `sources`: reads the project's Python files.
- `commands`: finds the scripts of server and client, and proposes their command lines.
- `requirements`: finds the packages. `removed_api`: finds calls that today's Flower lacks.
- `proposal`: writes the `pyproject.toml`, and says what it has guessed. Start reading there.
"""
