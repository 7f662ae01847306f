serve: {runs: -1}
