"""Divides a table or a folder of images among simulated edges.

`schemes` assigns the rows, `table_parts` and `image_parts` read and write them, and `recipes` stores how.
`parquet_files` writes the parts of a Parquet table.
"""
