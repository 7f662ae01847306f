name: shopper
model: gpt-6.2-sol
files: true
mcp_servers:
  - {name: browser, launcher: browser, session: conversation}
  - {name: downloads, launcher: downloads, allow: [read_media_file, read_text_file]}
limits: {max_turns: 100, deadline: 30m}
