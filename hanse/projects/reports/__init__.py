"""`hanse report`: a model's card for people, and whether federating was worth it. Start reading in `writing`.

`alone_in_simulation` and `alone_on_hub` train the local-only baselines that `own_models` describes, and
`pooled_data` prepares the pooled one. `model_matrix` compares the models, without the figures that `fairness`
drops. `report_page` writes the file, with `report_sentence`, `report_cautions` and `report_comparison`.
"""
