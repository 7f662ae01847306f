// Package clients_test tests conversations, the chat protocols, A2A and the MCP gateway with their official clients.
package clients_test
