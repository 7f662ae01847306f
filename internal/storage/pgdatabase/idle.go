package pgdatabase

import (
	"context"
	"errors"
	"net/url"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	// idleTimeout is how long the general pool keeps an unused connection. The pool checks that every idleCheckPeriod.
	idleTimeout     = time.Minute
	idleCheckPeriod = 15 * time.Second
)

// initialFill is the key that marks the context in which a new pool opens its minimum of connections.
type initialFill struct{}

var errNoInitialFill = errors.New("the first connection is opened on demand")

// closeIdleEarly configures the general pool, except for the settings that the URL's parameters specify.
//
// A burst of reads can take every connection that the role may open. The reserved pools then cannot open one, so no Run
// can start until those are closed, which by pgx's default takes 30 minutes. The general pool therefore closes its idle
// connections after a minute. It keeps one, so that the next read does not have to connect.
func closeIdleEarly(config *pgxpool.Config, parameters url.Values) {
	if !parameters.Has("pool_max_conn_idle_time") {
		config.MaxConnIdleTime = idleTimeout
	}
	if !parameters.Has("pool_health_check_period") {
		config.HealthCheckPeriod = idleCheckPeriod
	}
	if parameters.Has("pool_min_conns") || config.MinIdleConns > 0 {
		return
	}
	config.MinConns = 1

	// A new pool opens its minimum in the background, while Open needs a connection too. Each store would then start with
	// two, and fail to open if the role had only one left. So skip the one in the background.
	prepare := config.BeforeConnect
	config.BeforeConnect = func(ctx context.Context, connection *pgx.ConnConfig) error {
		if ctx.Value(initialFill{}) != nil {
			return errNoInitialFill
		}
		return prepare(ctx, connection)
	}
}
