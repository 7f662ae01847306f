name: a
 count: 1
