"""Programs that run as separate processes of a lab. The lab copies them, so they use only the standard
library.
"""
