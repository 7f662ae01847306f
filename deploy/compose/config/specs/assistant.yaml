name: assistant
model: gpt-6.2-sol
instructions: Answer briefly.
