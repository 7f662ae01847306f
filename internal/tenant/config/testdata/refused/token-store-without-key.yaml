store: postgres://u@h/d
token_store: postgres://u@h/d
