"""A client's session with the aggregator, which passes through the gate.

`dialer` connects, `link` exchanges messages, and `downloads` resumes large ones. `app_output` collects what
the app prints. Start reading in `link`.
"""
