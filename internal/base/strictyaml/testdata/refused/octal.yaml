count: 017
