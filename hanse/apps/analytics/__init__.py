"""What the commands know about tables and studies. It is their way to `federation.analytics`.

- `template_promises` tells an owner what an unchanged template sends.
- `column_advice` proposes `spec.columns` to an owner.
- `simulated_columns` finds a model's columns from the files of simulated edges.

`hanse.projects` writes the projects of templates, so it imports that library too.
"""
