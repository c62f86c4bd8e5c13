"""What every call of the library needs: its errors, the connection to a cluster, and notes for the user.

Start reading in `session`.
"""
