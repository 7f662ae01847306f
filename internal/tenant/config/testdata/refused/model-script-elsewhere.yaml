model: {script: x.yaml}
