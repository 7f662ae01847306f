catalogue: {max_response_bytes: 1073741825}
