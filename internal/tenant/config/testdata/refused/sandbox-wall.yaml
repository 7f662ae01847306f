sandbox:
  wall: 2h
