package postgres

import (
	"context"

	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
)

const (
	// appendConnections allows for the two writers of an appender, and one broken connection that is closing.
	appendConnections = 3
	// writeConnections serve the writes other than appends, such as notes, budget reservations and deletions.
	writeConnections = 4
)

// pools holds the store's connections. Each kind of work has its own, so that no number of reads can delay a write.
// A pool opens a connection only when it needs one.
type pools struct {
	// database serves reads, and has pool_max_conns connections.
	database                   *pgdatabase.Database
	leases, appending, writing *pgdatabase.Database
}

// reserve adds the other pools to that of the reads. It closes all of them if it fails.
func (p *pools) reserve(ctx context.Context) (err error) {
	if p.leases, err = p.database.Reserve(ctx); err == nil {
		p.appending, err = p.database.ReserveWriters(ctx, appendConnections)
	}
	if err == nil {
		p.writing, err = p.database.ReserveWriters(ctx, min(p.database.Size()+1, writeConnections))
	}
	if err != nil {
		p.close()
	}
	return err
}

func (p *pools) close() {
	for _, pool := range []*pgdatabase.Database{p.leases, p.appending, p.writing, p.database} {
		if pool != nil {
			pool.Close()
		}
	}
}
