secrets: secrets.yaml
