"""Runs a federation many times in one process, to show what privacy costs: `hanse datasets budget --plan`.

The app, the division and the gate's step are the real ones. Processes and network are left out. Each final
model is evaluated on the undivided data, without noise.

`instances` keeps the copies of the app apart, `edges` answers messages, `in_process_grid` gives them to a
ServerApp, and `__main__` runs the trainings.
"""
