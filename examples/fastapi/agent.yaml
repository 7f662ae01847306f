name: agent
model: gpt-6.2-sol
instructions: You help customers of a web shop with their orders.
client_tools: true   # the backend passes its functions with each Run
