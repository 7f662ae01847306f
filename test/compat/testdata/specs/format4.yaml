name: format4
description: Writes the weekly report.
model: gpt-5
context: [time, user, metadata]
time_zone: Europe/Berlin
files: true
file_tools: [read_file, write_file]
memory: {name: shared}
skills:
  - files:
      SKILL.md: "---\nname: reports\ndescription: How to write a report.\n---\nStart with the totals."
      assets/form.pdf: {base64: JVBERi0xLjQK}
mcp_servers: [{name: wiki, url: "https://mcp.example.com/wiki", resources: true}]
agents: [{name: writer, description: Writes reports., spec: {model: gpt-5-mini, files: true}}]
