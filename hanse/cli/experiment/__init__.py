"""The commands for many runs. `hanse.results` reads and selects them."""
