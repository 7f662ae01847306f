name: oncall
model: gpt-6.2-sol
instructions: |
  The message is an alert from Alertmanager. Find its cause, and fix it if that is safe.
  Finish with a short report of what you found and what you changed.
limits: {max_turns: 30, deadline: 15m, wrap_up: true}
# Add the servers with which the agent reads your metrics and logs, and restarts services:
# mcp_servers: [{name: ops, url: "https://ops.example.com/mcp", credential: ops-token}]
