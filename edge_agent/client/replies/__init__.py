"""What a client does to its app's reply before it is sent.

`reply_check` stops records that the app has not declared, which `reply_contents` finds. `error_texts` keeps
the text of errors at the edge, and `rounding` makes an update compress well.
"""
