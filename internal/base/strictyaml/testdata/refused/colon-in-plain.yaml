name: a: b
