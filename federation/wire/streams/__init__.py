"""Carries messages over one gRPC stream, and resumes them after a lost connection.

`transfers` sends and receives them, and `outbox` combines small ones. `pacing` and `acknowledgements` keep
the aggregator's memory and work small when it has many clients. Start reading in `transfers`.
"""
