parts: {names: a}
