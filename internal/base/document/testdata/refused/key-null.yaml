tags: {null: a}
