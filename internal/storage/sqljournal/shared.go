package sqljournal

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
)

// Shared is a [DB] whose connections are shared fairly between the tenants that [fair.Tenant] names. A write that
// finds its rows locked waits without a connection.
type Shared struct {
	DB
	// Reads and Writes work like [connshare.Share.Do].
	Reads, Writes func(ctx context.Context, tenant string, use func() error) error
}

// Read implements [DB].
func (s Shared) Read(ctx context.Context, read func(context.Context, Querier) error) error {
	return s.Reads(ctx, fair.Tenant(ctx), func() error { return s.DB.Read(ctx, read) })
}

// Write implements [DB].
func (s Shared) Write(ctx context.Context, write func(context.Context, Tx) error) error {
	inDoubt := false
	once := func() error {
		return s.Writes(ctx, fair.Tenant(ctx), func() error {
			return s.DB.Write(ctx, func(ctx context.Context, tx Tx) error {
				err := write(ctx, tx)
				inDoubt = inDoubt || err == nil
				return connshare.Locked(err)
			})
		})
	}
	err := connshare.RetryLocked(ctx, once)
	if inDoubt && errors.Is(err, connshare.ErrLocked) && ctx.Err() == nil {
		// A commit got no response and may hold the lock itself. Only write can detect it, so the caller must not
		// start over.
		return connshare.Retry(ctx, once)
	}
	return err
}

// WriteBatch implements [BatchWriter].
func (s Shared) WriteBatch(ctx context.Context, statements []Statement) error {
	writer, ok := s.DB.(BatchWriter)
	if !ok {
		return s.Write(ctx, func(ctx context.Context, tx Tx) error { return ExecAll(ctx, tx, statements) })
	}
	return connshare.RetryLocked(ctx, func() error {
		return s.Writes(ctx, fair.Tenant(ctx), func() error { return writer.WriteBatch(ctx, statements) })
	})
}

// forTenant attributes the work of ctx to a tenant, unless the caller has already named one.
func forTenant(ctx context.Context, tenant string) context.Context {
	if tenant == "" || fair.Tenant(ctx) != "" {
		return ctx
	}
	return fair.WithTenant(ctx, tenant)
}
