"""What `hanse handout` writes for real edges. Start reading in `handouts`."""
