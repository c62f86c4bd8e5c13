"""Exports a hub into a file, and imports it into another hub. Start reading in `exporting`."""
