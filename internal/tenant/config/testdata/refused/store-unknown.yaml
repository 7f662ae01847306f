store: mysql://root:hunter2@db/psych
