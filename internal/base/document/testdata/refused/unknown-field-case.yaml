Name: x
