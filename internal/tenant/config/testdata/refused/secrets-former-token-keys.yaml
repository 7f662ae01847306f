secrets:
  token_key: tokens
  former_token_keys: ["correct horse"]
