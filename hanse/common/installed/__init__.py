"""The installed Hanse: the files that come with it, and whether it can start on this machine."""
