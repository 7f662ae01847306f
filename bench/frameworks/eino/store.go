package main

import (
	"context"
	"encoding/json"

	"github.com/cloudwego/eino/schema"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const tables = `
CREATE TABLE IF NOT EXISTS messages (chat text, seq integer, key text, body bytea NOT NULL, PRIMARY KEY (chat, seq));
CREATE UNIQUE INDEX IF NOT EXISTS messages_key ON messages (key) WHERE key IS NOT NULL`

// store holds each message once, in the floor's table. Each method is one round trip and one commit.
type store struct{ pool *pgxpool.Pool }

// chat is a stored conversation.
type chat struct {
	store    *store
	id       string
	messages []*schema.Message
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
	_, err = pool.Exec(ctx, tables)
	return &store{pool}, err
}

// receive adds a user's message, and returns the chat. It fails if the idempotency key is known.
func (s *store) receive(ctx context.Context, id, key, input string) (*chat, error) {
	message := schema.UserMessage(input)
	body, err := json.Marshal(message)
	if err != nil {
		return nil, err
	}
	// The query does not see the row that it inserts.
	rows, err := s.pool.Query(ctx, `WITH added AS (INSERT INTO messages SELECT $1, coalesce(max(seq), 0) + 1, $2, $3 FROM messages WHERE chat = $1)
		SELECT body FROM messages WHERE chat = $1 ORDER BY seq`, id, key, body)
	if err != nil {
		return nil, err
	}
	earlier, err := pgx.CollectRows(rows, scanMessage)
	if err != nil {
		return nil, err
	}
	return &chat{store: s, id: id, messages: append(earlier, message)}, nil
}

func scanMessage(row pgx.CollectableRow) (*schema.Message, error) {
	var body []byte
	if err := row.Scan(&body); err != nil {
		return nil, err
	}
	message := &schema.Message{}
	return message, json.Unmarshal(body, message)
}

// add appends messages to the chat, with one commit each. The benchmark's model makes one call at a time.
func (c *chat) add(ctx context.Context, messages ...*schema.Message) error {
	for _, message := range messages {
		body, err := json.Marshal(message)
		if err != nil {
			return err
		}
		c.messages = append(c.messages, message)
		_, err = c.store.pool.Exec(ctx, `INSERT INTO messages (chat, seq, body) VALUES ($1, $2, $3)`, c.id, len(c.messages), body)
		if err != nil {
			return err
		}
	}
	return nil
}
