"""The engine of `hanse simulate`: runs a whole federation as local processes.

1. `scenario` reads the manifests, and `preflight` checks them. `original_files` and `shared_folders`
   concern the paths of data.
2. `engine` starts the coordinator and the edge agents with `processes`, and follows the training with
   `monitor`. `fork_servers` keeps the processes from which they are forked, with `preloaded_rules` in them,
   and `child_variables` has their environment.
3. `results` writes the files. `hanse.common.display` shows the progress.
4. `checkpoints` keeps what an unfinished run needs to continue, and `fingerprints` notices changed inputs.

Start reading in `engine`.
"""
