# The values are in .env, from which compose.yaml passes them to the container.
"*":
  "*":
    model-key: ${OPENAI_API_KEY}
    tokens: ${TOKEN_KEY}
