"""The parts of the resources' statuses: conditions, reasons, failures, and how a training has ended.

`older_statuses` and `older_wording` read what earlier releases have stored. Start reading in `reasons`.
"""
