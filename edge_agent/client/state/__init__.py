"""What a client keeps on its volume, so that a crash loses no finished work.

`saved_state` has the app's state and the unconfirmed replies, in `numbered_files` and `encrypted_files`.
`saved_generators` has the random generators that `app_generators` finds. `directory_sync` and `app_copy`
protect the app's files against a power failure, and `module_variables` notices state that none of them keeps.

Start reading in `saved_state`.
"""
