// Package elicitation parses an MCP server's requests for user input and validates the answers.
//
// [Parse] reads the requests, which are forms with flat fields or URLs to visit, and rejects all
// of them if one is invalid. [Check] validates an answer. The package visits no URL and displays
// nothing. The texts come from the server: escape them before printing them to a terminal.
package elicitation
