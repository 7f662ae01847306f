package httpapi_test

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// everyMinute returns the settings of a schedule, with some of them replaced.
func everyMinute(changes object) object {
	settings := object{"spec": "support", "input": "hello", "cron": "* * * * *"}
	maps.Copy(settings, changes)
	return settings
}

// schedule creates a schedule and returns its path.
func (s *fixture) schedule(who string, changes object, change ...func(*http.Request)) string {
	s.t.Helper()
	created := s.do(who, "POST", "/v1/schedules", everyMinute(changes), change...)
	if created.status != http.StatusCreated || created.Get("next.#").Int() != 5 {
		s.t.Fatalf("%d %s", created.status, created.Raw)
	}
	return created.header.Get("Location")
}

// expectSchedule checks a schedule's status, followed by those of its recent times.
func (s *fixture) expectSchedule(path, want string) apiResponse {
	s.t.Helper()
	got := s.do("cho", "GET", path, nil)
	statuses := got.Get("status").Str
	for _, one := range got.Get("recent.#.status").Array() {
		statuses += " " + one.Str
	}
	if statuses != want {
		s.t.Fatalf("want %s, got %s", want, got.Raw)
	}
	return got
}

// changingCallers is a tokens file that a test can edit.
type changingCallers struct{ atomic.Pointer[access.Known] }

func (c *changingCallers) Authenticate(ctx context.Context, token string) (access.Caller, error) {
	return c.Load().Authenticate(ctx, token)
}

func (c *changingCallers) Recheck(ctx context.Context, digest string) (access.Caller, error) {
	return c.Load().Recheck(ctx, digest)
}

func (c *changingCallers) set(more access.Known) {
	known := maps.Clone(callers)
	maps.Copy(known, more)
	c.Store(&known)
}

func ofAcme(principal string, roles ...access.Role) access.Caller {
	return access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: principal}, Roles: roles}
}

func TestSchedules_ValidateAndAuthorize(t *testing.T) {
	tokens := &changingCallers{}
	tokens.set(access.Known{"adm": ofAcme("adm", access.Admin)})
	s := newFixture(t, func(o *httpapi.Options) { o.Access = tokens })
	for want, changes := range map[string]object{
		"never fires": {"cron": "0 0 30 2 *"}, "five fields": {"cron": "0 0 8 * * *"}, `"@daily" must`: {"cron": "@daily"}, "is invalid": {"cron": "61 * * * *"},
		"set either": {"at": "2100-01-01T00:00:00Z"}, "in the future": {"cron": "", "at": "2001-01-01T00:00:00Z"}, "with an offset": {"cron": "", "at": "tomorrow"},
		"unknown time zone": {"time_zone": "Local"}, "overlap must": {"overlap": "twice"}, "catch_up must": {"catch_up": "-1h"}, "input is missing": {"input": " "},
		"metadata key": {"metadata": object{"a=b": "c"}}, "unknown field": {"principal": "bob"}, "no Spec": {"spec": "missing"},
		`"L" must be`: {"cron": "0 8 L * *"}, `"" must be`: {"cron": "0, 8 * * *"}, `"TZ=UTC" must be`: {"cron": "TZ=UTC 8 * * *"},
	} {
		if got := s.do("ann", "POST", "/v1/schedules", everyMinute(changes)); got.status/100 != 4 || !strings.Contains(got.Get("error.message").Str, want) {
			t.Errorf("%v: %d %s", changes, got.status, got.Raw)
		}
	}
	yearly := object{"cron": "0 0 1 1 *"}
	path := s.schedule("ann", yearly)
	for who, want := range map[string]int64{"ann": 1, "bob": 0, "adm": 1, "eve": 0} {
		if got := s.do(who, "GET", "/v1/schedules", nil); got.status != http.StatusOK || got.Get("schedules.#").Int() != want {
			t.Errorf("%s listed %s", who, got.Raw)
		}
	}
	for _, step := range []struct {
		who, method, suffix string
		want                int
	}{
		{"bob", "GET", "", 404}, {"eve", "DELETE", "", 404}, {"cho", "POST", "/pause", 403}, {"root", "DELETE", "", 403},
		{"adm", "POST", "/pause", 200}, {"adm", "POST", "/resume", 403}, {"adm", "POST", "/run", 403}, {"adm", "PUT", "", 403},
		{"ann", "POST", "/run", 202}, {"ann", "PUT", "", 200}, {"ann", "POST", "/resume", 200}, {"adm", "DELETE", "", 200}, {"ann", "GET", "", 404},
	} {
		var body any
		if step.method == "PUT" {
			body = everyMinute(yearly)
		}
		if got := s.do(step.who, step.method, path+step.suffix, body); got.status != step.want {
			t.Errorf("%+v: %d %s", step, got.status, got.Raw)
		}
	}
	s.do("ann", "DELETE", s.schedule("ann", yearly), nil) // an owner's change is not audited
	audit := s.do("adm", "GET", "/v1/audit", nil).Get("records")
	if audit.Get("#.action").Raw != `["schedule.delete","schedule.delete.started","schedule.pause","schedule.pause.started"]` ||
		audit.Get("0.actor.principal").Str != "adm" || !strings.HasSuffix(path, "/"+audit.Get("0.target").Str) {
		t.Errorf("the audit log has %s", audit.Raw)
	}
}

func TestSchedules_CreateOncePerKey(t *testing.T) {
	s, yearly := newFixture(t), object{"cron": "0 0 1 1 *"}
	keyed := func(r *http.Request) { r.Header.Set("Idempotency-Key", "k") }
	first := s.schedule("ann", yearly, keyed)
	s.do("ann", "PUT", first, everyMinute(object{"cron": "0 0 2 1 *"}))
	if again, other := s.schedule("ann", yearly, keyed), s.schedule("bob", yearly, keyed); again != first || other == first {
		t.Errorf("ann got %s and %s, and bob %s", first, again, other)
	}
	if got := s.do("ann", "POST", "/v1/schedules", everyMinute(nil), keyed); got.status != http.StatusBadRequest || !strings.Contains(got.Raw, "different settings") {
		t.Errorf("%d %s", got.status, got.Raw)
	}
	if got := s.do("ann", "GET", "/v1/schedules", nil).Get("schedules.#.cron").Raw; got != `["0 0 2 1 *"]` {
		t.Errorf("the schedules are %s", got)
	}
}

func TestSchedules_RunOncePerKey(t *testing.T) {
	s := newFixture(t)
	path, other := s.schedule("ann", object{"cron": "0 0 1 1 *"}), s.schedule("ann", object{"cron": "0 0 1 1 *"})
	run := func(path, key string) string {
		got := s.do("ann", "POST", path+"/run", object{"wait": true}, func(r *http.Request) { r.Header.Set("Idempotency-Key", key) })
		if got.status != http.StatusOK {
			t.Errorf("%d %s", got.status, got.Raw)
		}
		return got.header.Get("Location")
	}
	var concurrent [4]string
	var requests sync.WaitGroup
	for i := range concurrent {
		requests.Go(func() { concurrent[i] = run(path, "k") })
	}
	requests.Wait()
	first := run(path, "k")
	if concurrent != [4]string{first, first, first, first} {
		t.Errorf("one key started %v and %s", concurrent, first)
	}
	s.expectSchedule(path, "active completed")
	if run(path, "l") == first || run(other, "k") == first {
		t.Error("another key or schedule returned the same Run")
	}
	if got := s.do("ann", "DELETE", first, nil); got.status >= 300 {
		t.Fatalf("%d %s", got.status, got.Raw)
	}
	if next := run(path, "k"); next == first || run(path, "k") != next {
		t.Errorf("after the deletion of %s, the key started %s and then another Run", first, next)
	}
}

// The Run borrows no other user's grant. It waits for its owner's consent, and later Runs use that grant.
func TestSchedules_WaitForConsent(t *testing.T) {
	s := newFixture(t)
	consent := func(who string) {
		started := s.do(who, "POST", authorize, object{})
		back, err := mcptest.Person{Name: who}.Visit(t.Context(), started.Get("page").Str)
		if err != nil {
			t.Fatalf("%s: %v", started.Raw, err)
		}
		s.do(who, "POST", authorized, object{"proof": started.Get("proof").Str, "query": back.Encode()})
	}
	consent("bob")
	var path string
	for lead := time.Second / 4; path == "" && lead < time.Minute; lead *= 2 { // on a slow machine, the time may have passed
		path = s.do("ann", "POST", "/v1/schedules", object{"spec": "sales", "input": "hello", "at": time.Now().Add(lead)}).header.Get("Location")
	}
	recent := func() gjson.Result { return s.do("ann", "GET", path, nil).Get("recent.0") }
	for deadline := time.Now().Add(time.Minute); recent().Get("status").Str != "suspended" && time.Now().Before(deadline); {
		time.Sleep(50 * time.Millisecond)
	}
	run := s.expectSchedule(path, "finished suspended").Get("recent.0.run_id").Str
	if got := s.do("ann", "GET", "/v1/runs/"+run, nil); got.Get("reason").Str != "authorization" || "/v1/schedules/"+got.Get("schedule_id").Str != path {
		t.Errorf("the Run is %s", got.Raw)
	}
	consent("ann")
	s.awaitStatus("ann", run, "completed")
	s.awaitStatus("ann", s.do("ann", "POST", path+"/run", nil).Get("run_id").Str, "completed")
	id := s.expectSchedule(path, "finished completed completed").Get("id").Raw
	if got := s.do("ann", "GET", "/v1/runs", nil).Get("runs.#.schedule_id").Raw; got != "["+id+","+id+"]" {
		t.Errorf("the listed Runs have the schedules %s", got)
	}
}

func TestSchedules_TakeTheirZoneFromTheHeader(t *testing.T) {
	s := newFixture(t)
	inTokyo := func(r *http.Request) { r.Header.Set("Psych-Time-Zone", "Asia/Tokyo") }
	for own, want := range map[string]string{"": "T08:00:00+09:00", "Asia/Kolkata": "T08:00:00+05:30"} {
		path := s.schedule("ann", object{"cron": "0 8 1 1 *", "time_zone": own}, inTokyo)
		if got := s.do("ann", "GET", path, nil); !strings.HasSuffix(got.Get("next.0").Str, want) {
			t.Errorf("with the zone %q, got %s", own, got.Raw)
		}
	}
}

func TestSchedules_SuspendedRunOverlaps(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t)
		skip, queue := s.schedule("ann", object{"input": "drop", "overlap": "skip"}), s.schedule("ann", object{"input": "drop"})
		allow := s.schedule("ann", object{"input": "drop", "overlap": "allow"})
		time.Sleep(3*time.Minute + 10*time.Second)
		if got := s.expectSchedule(skip, "active skipped skipped suspended"); got.Get("recent.0.warning_codes").Raw != `["schedule_missed"]` {
			t.Errorf("a time behind a waiting Run has no warning: %s", got.Raw)
		}
		s.expectSchedule(allow, "active suspended suspended suspended")
		if got := s.do("ann", "POST", skip+"/run", nil); got.status != http.StatusConflict {
			t.Errorf("%d %s", got.status, got.Raw)
		}
		s.do("ann", "POST", "/v1/runs/"+s.expectSchedule(queue, "active skipped queued suspended").Get("recent.2.run_id").Str+"/cancel", nil)
		time.Sleep(10 * time.Second)
		s.expectSchedule(queue, "active skipped suspended aborted")
	})
}

func TestSchedules_EndWithTheirAuthority(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		tokens, withdrawn := &changingCallers{}, atomic.Bool{}
		tokens.set(access.Known{"old": ofAcme("ann"), "scraper": ofAcme("ann"), "moved": ofAcme("ann"), "backend": ofAcme("backend", access.Delegate)})
		s := newFixture(t, func(o *httpapi.Options) {
			o.Access = access.Chain{tokens, struct{ access.Authenticator }{access.Known{"oidc": ofAcme("ann")}}}
			specs := o.Specs()
			o.Specs = func() map[string]spec.Version {
				if withdrawn.Load() {
					return nil
				}
				return specs
			}
		})
		_, stored, err := s.runtime.Admin().CreateToken(t.Context(), "acme", admin.Token{Name: "brief", Principal: "ann", ExpiresAt: time.Now().Add(90 * time.Second)})
		if err != nil {
			t.Fatal(err)
		}
		revoked, expired, absent := s.schedule("old", nil), s.schedule(stored.Reveal(), nil), s.schedule("oidc", nil)
		demoted := s.schedule("scraper", nil)
		moved := s.schedule("moved", nil)
		delegated := s.schedule("backend", nil, func(r *http.Request) { r.Header.Set("Psych-Principal", "bob") })
		time.Sleep(70 * time.Second)
		first := s.do("bob", "GET", "/v1/runs/"+s.expectSchedule(delegated, "active completed").Get("recent.0.run_id").Str+"/records", nil)
		if !strings.Contains(first.Raw, `"delegate":"backend"`) {
			t.Errorf("the Run does not name the delegate: %s", first.Raw)
		}
		tokens.set(access.Known{"backend": ofAcme("backend"), "scraper": ofAcme("ann", access.Metrics), "moved": callers["eve"]})
		if got := s.expectSchedule(revoked, "active completed"); !strings.Contains(got.Get("cannot_run").Str, "revoked") {
			t.Errorf("before its next time, a schedule with a revoked token is %s", got.Raw)
		}
		if got := s.expectSchedule(absent, "active completed"); got.Get("cannot_run").Exists() {
			t.Errorf("a schedule whose token cannot be checked is %s", got.Raw)
		}
		time.Sleep(time.Minute)
		for path, want := range map[string]string{
			revoked: "revoked", expired: "expired", delegated: "delegate role", demoted: "only read the metrics", moved: "another principal",
		} {
			if got := s.expectSchedule(path, "paused skipped completed"); !strings.Contains(got.Get("paused_reason").Str, want) || got.Get("expires_at").Exists() {
				t.Errorf("want %s, got %s", want, got.Raw)
			}
		}
		if got := s.expectSchedule(absent, "active completed completed"); got.Get("expires_at").Str != "2000-01-31T00:00:00Z" {
			t.Errorf("got %s", got.Raw)
		}
		s.do("ann", "POST", revoked+"/resume", nil)
		time.Sleep(time.Minute)
		s.expectSchedule(revoked, "active completed skipped completed")
		withdrawn.Store(true)
		if got := s.do("ann", "POST", revoked+"/run", nil); got.status != http.StatusNotFound {
			t.Errorf("%d %s", got.status, got.Raw)
		}
		if got := s.expectSchedule(revoked, "active completed skipped completed"); !strings.Contains(got.Get("cannot_run").Str, "no longer available") {
			t.Errorf("before its next time, a schedule without its Spec is %s", got.Raw)
		}
		time.Sleep(time.Minute)
		s.expectSchedule(revoked, "paused skipped completed skipped completed")
	})
}

// remoteCallers checks tokens with a service, which may stop responding.
type remoteCallers struct {
	changingCallers

	isDown   atomic.Bool
	rechecks atomic.Int32
}

func (c *remoteCallers) Recheck(ctx context.Context, digest string) (access.Caller, error) {
	c.rechecks.Add(1)
	if c.isDown.Load() {
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
		return access.Caller{}, context.DeadlineExceeded
	}
	return c.changingCallers.Recheck(ctx, digest)
}

func TestSchedules_ListChecksEachTokenOnceAndOutlastsAnOutage(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		tokens := &remoteCallers{}
		tokens.set(access.Known{"backend": ofAcme("backend", access.Delegate)})
		s := newFixture(t, func(o *httpapi.Options) { o.Access = tokens })
		yearly := object{"cron": "0 0 1 6 *"}
		s.schedule("ann", yearly)
		for _, user := range []string{"bob", "cat", "dan"} {
			s.schedule("backend", yearly, func(r *http.Request) { r.Header.Set("Psych-Principal", user) })
		}
		expectList := func(obstacles int, rechecks int32) {
			t.Helper()
			tokens.rechecks.Store(0)
			got := s.do("cho", "GET", "/v1/schedules", nil)
			if got.Get("schedules.#").Int() != 4 || len(got.Get("schedules.#.cannot_run").Array()) != obstacles {
				t.Errorf("want 4 schedules, of which %d cannot run, got %s", obstacles, got.Raw)
			}
			if got := tokens.rechecks.Load(); got != rechecks {
				t.Errorf("the list has checked %d tokens, want %d", got, rechecks)
			}
		}
		expectList(0, 2)
		tokens.set(nil)
		expectList(3, 2)

		tokens.isDown.Store(true)
		start := time.Now()
		expectList(0, 1)
		if waited := time.Since(start); waited > 3*time.Second {
			t.Errorf("during an outage, the list takes %v", waited)
		}
	})
}

func TestSchedules_PassTheirZoneToRuns(t *testing.T) {
	clock, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "gpt-5"}, Context: []string{spec.ContextTime}, TimeZone: "Europe/Berlin"})
	if err != nil {
		t.Fatal(err)
	}
	s := newFixture(t, func(o *httpapi.Options) {
		o.Specs = func() map[string]spec.Version { return map[string]spec.Version{"support": clock} }
	})
	for zone, want := range map[string]string{"": "Europe/Berlin", "Asia/Tokyo": "Asia/Tokyo"} {
		path := s.schedule("ann", object{"cron": "0 0 1 1 *", "time_zone": zone})
		run := s.do("ann", "POST", path+"/run", object{"wait": true})
		if got := s.do("ann", "GET", path, nil).Get("time_zone").Str; got != want || !strings.Contains(run.Get("text").Str, want) {
			t.Errorf("want %s; the schedule has %s, and the Run is %s", want, got, run.Raw)
		}
		if got := s.do("ann", "PUT", path, everyMinute(object{"cron": "0 8 1 1 *"})); got.Get("time_zone").Str != want || !strings.Contains(got.Get("next.0").Str, "T08:00:00+0") {
			t.Errorf("a replacement without a zone lost %s: %s", want, got.Raw)
		}
		if got := s.do("ann", "PUT", path, everyMinute(object{"cron": "0 8 1 1 *", "time_zone": "UTC"})); got.Get("time_zone").Str != "UTC" {
			t.Errorf("a replacement with a zone gave %s", got.Raw)
		}
	}
}
