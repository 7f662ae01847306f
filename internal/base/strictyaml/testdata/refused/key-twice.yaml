name: a
count: 1
"name": b
