any:
	a: 1
