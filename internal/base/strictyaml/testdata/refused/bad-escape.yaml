name: "\q"
