"""What the commands know about tables and studies. It is their only way to `federation.analytics`.

- `template_promises` tells an owner what an unchanged template sends.
- `column_advice` proposes `spec.columns` to an owner.
- `simulated_columns` finds a model's columns from the files of simulated edges.

`hanse.scaffolding` and `hanse.handout` write the projects of templates, so they import that library too.
"""
