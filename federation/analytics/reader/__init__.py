"""Reads tables as people, databases and spreadsheets save them. It imports nothing else of Hanse.

1. `table_files` finds the files.
2. `table_formats` finds out how a file is written. `statistics_files` opens those of SPSS, Stata and SAS,
   `codebooks` keeps their codes beside a CSV file, and `json_lines` parses JSON Lines.
3. `row_reader` splits it into rows, or `batches` into many rows at once.
4. `files` makes columns of `cells` from these. `notation`, `dates_and_units` and `censored` read their texts.

`streams` reads a file part by part instead, and `whole_columns` then settles the cells with two meanings.
"""
