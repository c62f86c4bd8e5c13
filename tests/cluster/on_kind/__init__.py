"""The tutorials and one long training use the files of a release, on one set of kind clusters."""
