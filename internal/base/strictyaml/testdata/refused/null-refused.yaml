name: a
grant: null
