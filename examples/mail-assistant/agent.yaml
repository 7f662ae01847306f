name: assistant
model: gpt-6.2-sol
instructions: Help the user with their mail, in the account "default".
files: true
mcp_servers:
  - name: mail
    launcher: mail
    send_files: true
    allow: [list_available_accounts, list_emails_metadata, get_emails_content, get_attachment_content, send_email, forward_email]
