"""Divides a private data set into parts, one for each copy of an app: `python -m edge_agent.parts`.

Law: what one part contains does not depend on any person of another part. This includes names of files,
titles and totals of tables, and the metadata of Parquet files.

- `persons`: to which part a person belongs.
- `table_parts`: divides the rows of one table.
- `division`: divides a directory. Start reading here.
"""
