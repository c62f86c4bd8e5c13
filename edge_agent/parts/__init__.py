"""Divides a private dataset into parts, one for each copy of an app: `python -m edge_agent.parts`.

Invariant: of two datasets that differ in one person and can both be divided, all parts but one are equal. So
what goes to all parts is read from a table's header alone, and where a row goes from that row alone. Looking
at other rows may lead to a refusal, and never to another result.

- `partitioning`: divides a directory. Start reading here.
- `division_files`: the agent's request, and the summary that it gets back.
- `persons`: to which part a person belongs.
- `person_lines`: what a reviewed trainer gets in place of parts of tables.
- `trainer_keys`: which keys are one person for such a trainer.
- `exact_keys`: checks the owner's statement that each key has one spelling.
- `table_parts`: what both kinds of tables have in common.
- `text_records`, `text_headers`, `text_parts`: split a text into records, find its header, and divide it.
- `parquet_parts`: divides a Parquet file. `parquet_rows` copies its rows with pyarrow.
"""
