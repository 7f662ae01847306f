package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/journal"
)

const (
	notifyChannel = "psych_runs"
	// listenCheck is how long the listening connection may be silent before it is checked. A failover can break it
	// without closing it.
	listenCheck = 15 * time.Second
	// listenTimeout limits connecting, each check and closing.
	listenTimeout = 5 * time.Second
)

// Notify sends a payload of less than 8,000 bytes to each caller of [Store.Listen] on the database. It makes one attempt.
// A runtime calls it to wake other processes, for example after an approval.
//
// The notification is its own transaction. PostgreSQL holds a server-wide lock while a notifying transaction commits,
// and one that writes nothing else does not wait for the disk.
func (s *Store) Notify(ctx context.Context, payload string) error {
	// The pools of the writers would wait only 100 ms for that lock.
	_, err := s.database.Pool().Exec(ctx, `SELECT pg_notify('`+notifyChannel+`', $1)`, payload)
	return journalError(s.database.Told(ctx, "written", err))
}

// Listen opens a connection, calls receive with "", and then calls it with each payload of [Store.Notify]. It returns when
// the connection breaks, its server is replaced, ctx is done or the store is closed. Behind a pooler such as PgBouncer, which would deliver the
// payloads to other clients, it fails with [errors.ErrUnsupported].
func (s *Store) Listen(ctx context.Context, receive func(payload string)) error {
	listening, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.lifetime, cancel)()
	switch err := s.listen(listening, receive); {
	case s.lifetime.Err() != nil:
		return journal.ErrClosed
	case errors.Is(err, errors.ErrUnsupported):
		return err
	default:
		return journalError(s.database.Told(ctx, "watched", err))
	}
}

func (s *Store) listen(ctx context.Context, receive func(payload string)) error {
	connection, err := s.connectListener(ctx)
	if err != nil {
		return err
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), listenTimeout)
		defer cancel()
		_ = connection.Close(closing)
	}()
	ctx, stop := pgdatabase.UntilReplaced(ctx, connection)
	defer stop()
	if err = subscribe(ctx, connection); err == nil {
		receive("")
	}
	for err == nil {
		waiting, cancel := context.WithTimeout(ctx, listenCheck)
		notification, failed := connection.WaitForNotification(waiting)
		if err = failed; err == nil {
			receive(notification.Payload)
		} else if waiting.Err() != nil && ctx.Err() == nil {
			err = subscribe(ctx, connection) // repeating it has no effect
		}
		cancel()
	}
	return err
}

// connectListener removes a connection from the pool of the reads, which opens another one when it needs to.
func (s *Store) connectListener(ctx context.Context) (*pgx.Conn, error) {
	if s.database.Pooled() {
		return nil, errors.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, listenTimeout)
	defer cancel()
	acquired, err := s.database.Pool().Acquire(ctx)
	if err != nil {
		return nil, err
	}
	if s.database.Pooled() { // the address leads to a pooler now
		acquired.Release()
		return nil, errors.ErrUnsupported
	}
	return acquired.Hijack(), nil
}

func subscribe(ctx context.Context, connection *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, listenTimeout)
	defer cancel()
	_, err := connection.Exec(ctx, `LISTEN `+notifyChannel)
	return err
}
