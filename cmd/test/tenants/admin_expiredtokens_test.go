package tenants_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// newFullTokenStore returns a store in which the tenant "acme" has room for one more token and one more deletion.
// Its tokens "operator", "metrics", "first" and "second" have expired, in that order.
func newFullTokenStore(s *stores) *churnedStore {
	const quota = 100_000
	token := func(tenant, name string, hours int, roles ...access.Role) journal.Resource {
		_, digest := registry.NewToken()
		data, err := registry.Token{SHA256: digest, Roles: roles, ExpiresAt: time.Now().Add(time.Duration(hours) * time.Hour)}.Encode()
		check(s.t, err)
		return journal.Resource{ResourceKey: journal.ResourceKey{Kind: registry.KindToken, Tenant: tenant, Principal: "bob", Name: name}, Data: data}
	}
	own := []journal.Resource{
		token("acme", "operator", -4, access.Operator),
		token("acme", "metrics", -3, access.Metrics),
		token("acme", "first", -2),
		token("acme", "second", -1),
	}
	store := &churnedStore{watchedStore: watch(s.journal)}
	store.seed(s.t, append(own, token("globex", "foreign", -5))...)

	tombstone := journal.Resource{ResourceKey: journal.ResourceKey{Kind: registry.KindToken, Tenant: "acme", Name: "old"}, At: time.Now()}
	store.extra = slices.Repeat([]journal.Resource{tombstone}, quota-1)
	valid := token("acme", "", 1)
	for i := range quota - len(own) - 1 {
		valid.Name = fmt.Sprint(i)
		store.extra = append(store.extra, valid)
	}
	return store
}

func TestCreateToken_ReplacesAnExpiredOneWhenTheQuotaIsFull(t *testing.T) {
	t.Parallel()
	eachStore(t, func(s *stores) {
		t := s.t
		root := harness.Start(t, psych.Options{AdminStore: newFullTokenStore(s)}).Admin()
		backend := root.As(tenantAdmin)
		// This process reads only what the database holds.
		other := harness.Start(t, psych.Options{AdminStore: watch(s.journal)}).Admin()
		for _, step := range []struct {
			client admin.Client
			name   string
			err    error
			stored string
		}{
			{backend, "a", nil, "[a first metrics operator second]"},
			{backend, "b", nil, "[a b metrics operator second]"},
			{backend, "c", admin.ErrConflict, "[a b metrics operator second]"}, // each replacement leaves a row for a week
			{root, "c", nil, "[a b c operator second]"},
			{root, "d", nil, "[a b c d operator]"},
			{root, "e", nil, "[a b c d e operator]"},
		} {
			_, _, err := step.client.CreateToken(t.Context(), "acme", admin.Token{Name: step.name, Principal: "ann"})
			if !errors.Is(err, step.err) {
				t.Fatalf("creating %s: got %v, want %v", step.name, err, step.err)
			}
			tokens, _, err := other.Tokens(t.Context(), "acme", admin.Page{})
			check(t, err)
			var names []string
			for _, token := range tokens {
				names = append(names, token.Name)
			}
			if fmt.Sprint(names) != step.stored {
				t.Fatalf("after creating %s, the store has %s, want %s", step.name, names, step.stored)
			}
		}
		_, err := other.Token(t.Context(), "globex", "foreign")
		check(t, err)
	})
}
