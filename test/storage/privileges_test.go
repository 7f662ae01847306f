package storage_test

import (
	"net/url"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/cluster/membership"
	members "github.com/psych-systems/psych-go/cluster/membership/postgres"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/tokenstore"
	tokens "github.com/psych-systems/psych-go/tokenstore/postgres"
)

func TestPostgres_DocumentedPrivilegesSuffice(t *testing.T) {
	t.Parallel()
	server, ctx := postgrestest.Start(t), t.Context()
	address := must(url.Parse(server.Database()))
	grants := regexp.MustCompile("(?s)```sql\n(.*?)```").FindSubmatch(must(os.ReadFile(testenv.Path("docs", "guides", "postgresql.md"))))[1]
	// A managed service gives its customer no superuser, but a role that owns the database and may create roles.
	server.Do("postgres", `CREATE ROLE "Customer" LOGIN CREATEROLE PASSWORD 'test'; ALTER DATABASE `+address.Path[1:]+` OWNER TO "Customer"`)
	address.User = url.UserPassword("Customer", "test")
	customer := must(pgx.Connect(ctx, address.String()))
	defer customer.Close(ctx)
	must(customer.Exec(ctx, string(grants)+`ALTER ROLE psych_owner PASSWORD 'test'; ALTER ROLE psych PASSWORD 'test'`))

	for _, role := range []string{"psych_owner", "psych"} {
		address.User = url.UserPassword(role, "test")
		runs := must(postgres.Open(ctx, address.String()))
		defer runs.Close()
		started := followUp(2)
		started.Follows, started.Metadata = "earlier", map[string]string{"a": "1"}
		check(write(t, runs, "run", 0, epoch, started))
		check(write(t, runs, "run", 1, epoch, completed))
		must(runs.Renew(ctx, role, time.Hour))
		expect(t, "found", len(must(runs.Search(ctx, journal.Filter{Metadata: started.Metadata}))), 1)
		expect(t, "deleted", must(runs.DeleteRun(ctx, "run")), true)

		sealed := must(tokens.Open(ctx, address.String()))
		defer sealed.Close()
		key := tokenstore.Key{Owner: tokenstore.Owner{Tenant: role}, Name: "grant/a"}
		check(sealed.Delete(ctx, key, must(sealed.Swap(ctx, key, 0, []byte("value")))))

		leases := must(members.Open(ctx, address.String()))
		defer leases.Close()
		must(leases.Join(ctx, membership.Member{ID: role, Node: role, Address: "127.0.0.1:1", Control: "127.0.0.1:2"}, time.Hour))
		must(leases.Renew(ctx, role, time.Hour))
		check(leases.Leave(ctx, role))
	}
}
