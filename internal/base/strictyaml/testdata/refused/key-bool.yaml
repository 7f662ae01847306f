tags: {true: a}
