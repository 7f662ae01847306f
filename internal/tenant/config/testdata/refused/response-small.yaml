catalogue: {max_response_bytes: 1023}
