name: coder
model: gpt-6.2-sol
instructions: |
  For a build or a test run, set timeout_ms to 240000.
  The checkout is /work/repo. When the tests pass, run there:
  git add -A && git diff --cached --binary origin/HEAD > /work/change.patch
mcp_servers:
  - {name: sh, launcher: shell, timeout: 5m}
limits: {max_turns: 200, deadline: 1h, wrap_up: true}
