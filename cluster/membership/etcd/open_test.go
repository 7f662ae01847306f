package etcd_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/etcd"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/etcdtest"
	"github.com/psych-systems/psych-go/secret"
)

func TestOpen_ReportsCause(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closedURL := "http://" + listener.Addr().String()
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		options etcd.Options
		kind    failure.Kind
		want    string
	}{
		{etcd.Options{}, failure.KindSpecInvalid, "at least one server"},
		{etcd.Options{Endpoints: []string{closedURL}, Prefix: "/a"}, failure.KindSpecInvalid, `a prefix that ends with "/"`},
		{etcd.Options{Endpoints: []string{closedURL}}, failure.KindInternal, closedURL},
		{etcd.Options{Endpoints: []string{closedURL}}, failure.KindInternal, "connection refused"},
	} {
		_, err := etcd.Open(t.Context(), row.options)
		if failure.KindOf(err) != row.kind || !strings.Contains(err.Error(), row.want) {
			t.Errorf("%+v gets %v", row.options, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := etcd.Open(ctx, etcd.Options{Endpoints: []string{closedURL}}); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled opening gets %v", err)
	}
}

func TestStore_ClientCertificates(t *testing.T) {
	t.Cleanup(func() { goleak.VerifyNone(t) })
	server := etcdtest.StartTLS(t)
	anonymous := server.TLS().Clone()
	anonymous.Certificates = nil
	for name, config := range map[string]*tls.Config{"without a certificate": anonymous, "without its authority": nil} {
		if _, err := etcd.Open(t.Context(), etcd.Options{Endpoints: []string{server.URL()}, TLS: config}); failure.KindOf(err) != failure.KindInternal {
			t.Errorf("%s it gets %v", name, err)
		}
	}
	store, err := etcd.Open(t.Context(), etcd.Options{Endpoints: []string{server.URL()}, TLS: server.TLS()})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	m, err := store.Join(t.Context(), membership.Member{ID: "id-a", Node: "a"}, time.Hour)
	if members, listing := store.Members(t.Context()); err != nil || listing != nil || len(members) != 1 || members[0] != m {
		t.Errorf("it joined as %v (%v), and the members are %v (%v)", m, err, members, listing)
	}
}

// With authentication enabled, the password must work for every operation.
func TestStore_PasswordAuthentication(t *testing.T) {
	const password = "open sesame"
	server := start(t)
	server.Do(func(ctx context.Context, client *clientv3.Client) error {
		_, added := client.UserAdd(ctx, "root", password)
		_, role := client.UserGrantRole(ctx, "root", "root")
		_, enabled := client.AuthEnable(ctx)
		return errors.Join(added, role, enabled)
	})
	o := etcd.Options{Endpoints: []string{server.URL()}}
	for name, wrong := range map[string]etcd.Options{
		"no user":        o,
		"wrong password": {Endpoints: o.Endpoints, Username: "root", Password: secret.NewText("wrong sesame")},
	} {
		_, err := etcd.Open(t.Context(), wrong)
		if failure.KindOf(err) != failure.KindSpecInvalid || strings.Contains(err.Error(), "sesame") {
			t.Errorf("%s gets %v", name, err)
		}
	}
	o.Username, o.Password = "root", secret.NewText(password)
	store, err := etcd.Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	m, err := store.Join(t.Context(), membership.Member{ID: "id-a", Node: "a"}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	renewed, err := store.Renew(t.Context(), m.ID, time.Hour)
	if err != nil || len(renewed) != 1 || renewed[0] != m {
		t.Errorf("Renew = %v, %v", renewed, err)
	}
	if err := errors.Join(store.Drain(t.Context(), m.ID), store.Leave(t.Context(), m.ID)); err != nil {
		t.Error(err)
	}
}

// A node must not rely on a longer lease than etcd granted.
func TestRenew_RejectsLongerLease(t *testing.T) {
	server := start(t)
	store, err := etcd.Open(t.Context(), etcd.Options{Endpoints: []string{server.URL()}})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	m, err := store.Join(t.Context(), membership.Member{ID: "id-a", Node: "a"}, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Renew(t.Context(), m.ID, 2*time.Minute); failure.KindOf(err) != failure.KindSpecInvalid {
		t.Errorf("it got %v", err)
	}
}

// An unreadable value under the prefix is an error, so that it cannot silently hide a member.
func TestMembers_ReportsUnrecognizedValue(t *testing.T) {
	server := start(t)
	store, err := etcd.Open(t.Context(), etcd.Options{Endpoints: []string{server.URL()}})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	server.Do(func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.Put(ctx, "/psych/cluster/members/odd", "no JSON")
		return err
	})
	if _, err := store.Members(t.Context()); err == nil || !strings.Contains(err.Error(), "/psych/cluster/members/odd") {
		t.Errorf("it got %v", err)
	}
}
