store: postgres://u:hunter2@db/psych
token_store: postgres://u:hunter2@other/psych
