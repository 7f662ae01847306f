package main

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const schema = `
CREATE TABLE IF NOT EXISTS messages (chat text, seq integer, key text, body bytea NOT NULL, PRIMARY KEY (chat, seq));
CREATE UNIQUE INDEX IF NOT EXISTS messages_key ON messages (key) WHERE key IS NOT NULL`

// store holds each message once, as the JSON that the model receives. Each method is one round trip and one commit.
type store struct{ pool *pgxpool.Pool }

// chat is a stored conversation.
type chat struct {
	id       string
	messages [][]byte
	// last is the last of the messages, decoded.
	last message
}

func openStore(ctx context.Context, url string) (*store, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	// By default, the pool pings a connection that has been idle for a second, which adds a round trip.
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	_, err = pool.Exec(ctx, schema)
	return &store{pool}, err
}

// receive adds a user's message unless its idempotency key is known, and returns the chat.
func (s *store) receive(ctx context.Context, id, key, input string) (*chat, error) {
	received := &chat{id: id}
	var batch pgx.Batch
	batch.Queue(`INSERT INTO messages SELECT $1, coalesce(max(seq), 0) + 1, $2, $3 FROM messages WHERE chat = $1
		ON CONFLICT (key) WHERE key IS NOT NULL DO NOTHING`, id, key, encode(message{Role: "user", Content: input}))
	batch.Queue(`SELECT body FROM messages WHERE chat = $1 ORDER BY seq`, id).Query(func(rows pgx.Rows) (err error) {
		received.messages, err = pgx.CollectRows(rows, pgx.RowTo[[]byte])
		return err
	})
	if err := s.pool.SendBatch(ctx, &batch).Close(); err != nil {
		return nil, err
	}
	err := json.Unmarshal(received.messages[len(received.messages)-1], &received.last)
	return received, err
}

// add appends a message to a chat. The primary key makes it fail if another request has already continued the chat.
func (s *store) add(ctx context.Context, conversation *chat, next message) error {
	body := encode(next)
	conversation.messages = append(conversation.messages, body)
	conversation.last = next
	_, err := s.pool.Exec(ctx, `INSERT INTO messages (chat, seq, body) VALUES ($1, $2, $3)`, conversation.id, len(conversation.messages), body)
	return err
}
