model: gpt-5
