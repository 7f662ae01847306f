name: assistant
model: gpt-6.2-sol
instructions: You help the user with the tasks of the workspace that they have open. Let the researcher read them.
context: [metadata]              # the model learns when the workspace changes
show_tools: true                 # the page sees the researcher's calls
limits: {max_cost: 0.50}
mcp_servers:
  - name: tasks
    url: http://127.0.0.1:3000/mcp
    identity: true               # the server learns the user
    send_metadata: [workspace]   # and the page that they are on
    allow: [close_task]
agents:
  - name: researcher
    description: Reads the workspace's tasks, and answers a question about them.
    spec:
      name: researcher
      model: gpt-6.2-sol
      mcp_servers:
        - name: tasks
          url: http://127.0.0.1:3000/mcp
          identity: true
          send_metadata: [workspace]   # a sub-agent has its own list
          allow: [list_tasks]
