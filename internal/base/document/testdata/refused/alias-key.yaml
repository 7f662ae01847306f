*a : b
