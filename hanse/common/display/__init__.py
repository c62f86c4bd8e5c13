"""What people read about a training, on a hub and in a simulation. The commands and the page share it.

`failure_report` lists what went wrong. `view` and `table` show the
progress in a terminal. `curve` draws the learning curve, and `log_lines` formats logs. `escapes` shows
invisible characters. `class_metrics` and `app_files` prepare tables and files for the page and for the
report (`hanse.projects.reports`).
"""
