// Package conversations tests messages to conversations, and the context that a start can add.
package conversations
