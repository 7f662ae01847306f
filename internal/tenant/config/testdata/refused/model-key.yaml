model:
  api_key: hunter2
