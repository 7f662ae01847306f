model: {model: gpt-5}
