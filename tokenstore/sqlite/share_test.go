package sqlite

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/tokenstore"
)

func TestStore_CountsAndSweepsWaitForTheirShare(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		s, err := Open(t.Context(), filepath.Join(t.TempDir(), "tokens.db"))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close() }()
		s.reads = connshare.New(2) // one for each tenant
		for name, c := range map[string]struct {
			tenant string
			read   func(context.Context) error
		}{
			"Count":   {"noisy", func(ctx context.Context) error { _, err := s.Count(ctx, "noisy", 1); return err }},
			"Tenants": {"", func(ctx context.Context) error { _, err := s.Tenants(ctx); return err }},
			"Scan": {"", func(ctx context.Context) error {
				return s.Scan(ctx, func(tokenstore.Key, tokenstore.Record) error { return nil })
			}},
		} {
			err := s.reads.Do(t.Context(), c.tenant, func() error {
				ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
				defer cancel()
				if err := c.read(ctx); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%s beyond its share = %v, want a timeout", name, err)
				}
				_, err := s.Count(t.Context(), "quiet", 1)
				return err
			})
			if err != nil {
				t.Errorf("another tenant's count beside %s: %v", name, err)
			}
		}
	})
}
