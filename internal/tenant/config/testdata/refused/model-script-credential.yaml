model: {api: scripted, script: x.yaml, credential: c}
