model:
  api: bedrock
