"""`hanse datasets`: lists, finds, compares and uploads datasets. Start reading in `datasets`."""
