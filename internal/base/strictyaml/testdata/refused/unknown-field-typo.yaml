name: x
conut: 3
