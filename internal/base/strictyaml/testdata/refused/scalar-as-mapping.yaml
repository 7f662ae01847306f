tags: x
