"""Keeps a long-running client usable: ends it if its app hangs or its GPU fails, and frees memory."""
