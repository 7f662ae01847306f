name: @a
