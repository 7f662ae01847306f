name: format12
model: m
call_order: strict
mcp_servers: [{name: browser, url: "https://browser.example.com/mcp", session: conversation}]
