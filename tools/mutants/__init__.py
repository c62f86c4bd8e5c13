"""Plants one small bug at a time, a *mutant*, and checks that a test fails: `make mutants`.

`groups.toml` names the code and its tests, and `explained.toml` the survivors that change nothing.
`selection` reads the table, `mutations` makes the mutants with mutmut's operators, `judging` runs the tests,
`forks` carries a mutant into their processes, and `results` keeps the verdicts between runs.

mutmut's own runner is not used. It skips decorated functions, such as properties and context managers, and
it numbers the mutants, so that an edit would detach the explanations from them.
"""
