{"name": "a"}
{"name": "b"}
