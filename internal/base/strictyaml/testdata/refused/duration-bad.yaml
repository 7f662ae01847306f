wait: soon
