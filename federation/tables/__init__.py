"""Tables for Flower apps. The templates of `hanse new` and the examples import it, so no app has a copy.

It runs in the app's process, from the installation of that edge or hub. An owner then reviews 500 lines and
not 2,000, and a fix reaches every app. The price is that edges of 0.3.0 cannot run these apps. Only
`hanse datasets compare` carries the reader of rows with it, because it must run at older edges.

- At an edge: `reading` reads its files (with `files`, `batches` and `cells`), `holding_out` divides the rows,
  `summaries` describes the columns, and `measuring` measures a model.
- At the hub: `survey` asks the edges, `agreement` chooses a `schema` from their summaries, `disagreements`
  compares them, and `usage` writes down what the model uses. `newton` finds the optimum from sums.
- On both sides: `settings` has what training.yaml says, and `serving` answers requests. `exact_sums`
  carries the sums of a study.

An app that knows its columns needs only `numbers`.
"""

from federation.apps.comparison.dataset_statistics.tables import Unreadable, numbers

__all__ = ["Unreadable", "numbers"]
