package compat_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

const connectShop = `connect_server {"server": "shop"}`

// market holds what clients of the tenant "soylent" obtained while they stored the data of format 11.
type market struct {
	// Token belongs to a user who has not connected the server "shop".
	Token string
	// Client is the OAuth client that another user's login has registered.
	Client string
	// Asking waits for the user to connect that server.
	Asking string
	// Declined has a sub-agent that may not use it, because the user has declined.
	Declined string
	// Keyed is the Run of a message whose idempotency key is not UTF-8.
	Keyed string
}

func marketSpec(peers *peers) string {
	servers := fmt.Sprintf(`[{"name": "shop", "url": "%s/mcp", "oauth": {"grant": "authorization_code"}, "on_demand": true, "description": "Orders"}]`, peers.origin)
	return fmt.Sprintf(`{"name": "stored", "model": "m", "mcp_servers": %s,
		"agents": [{"name": "helper", "description": "Helps.", "spec": {"model": "m", "mcp_servers": %[1]s}}]}`, servers)
}

func (m market) keyedMessage() keyedRequest {
	return keyedRequest{path: "conversations/" + m.Declined + "/messages", key: latinKey, body: `{"input": "say once", "wait": true}`}
}

// generateMarket has the release write the fixtures of format 11.
func generateMarket(old *process, db *database, r release, peers *peers) {
	t := old.t
	token := execute(t, old.directory, r.binary(t), "admin", "tokens", "create", "platform/market", "--role", "admin,operator,approver")
	operator := old.as(strings.TrimSpace(token))
	operator.awaitAccess("caller")
	for _, resource := range [][2]string{{"tenants/soylent", "{}"}, {"specs/stored?tenant=soylent", marketSpec(peers)}} {
		_, err := operator.request("PUT", resource[0], resource[1])
		check(t, err)
	}
	tokenOf := func(principal string) string {
		return operator.post("tenants/soylent/tokens", fmt.Sprintf(`{"principal": %q}`, principal)).Get("token").Str
	}
	kept := market{Token: tokenOf("ann"), Client: old.as(tokenOf("bob")).consent("stored")}
	user := old.as(kept.Token)

	kept.Asking = user.startStored(connectShop, "")
	user.await(kept.Asking, "suspended")

	kept.Declined = user.startStored(connectShop, "")
	user.await(kept.Declined, "suspended")
	delegation := fmt.Sprintf(`helper {"task": %q}`, connectShop)
	user.post("conversations/"+kept.Declined+"/messages", fmt.Sprintf(`{"input": %q, "mode": "steer"}`, delegation))
	if r.format >= 18 { // a steering message no longer declines, so the sub-agent asks again
		harness.WaitUntil(t, "the sub-agent's request", func() bool {
			return user.get("runs/"+kept.Declined).Get("waits.0.origin.agent").Str == "helper"
		})
		user.post("runs/"+kept.Declined+"/deny", "{}")
	}
	user.await(kept.Declined, "completed")
	kept.Keyed = kept.keyedMessage().sendTo(user)

	user.post("chat/completions", `{"model": "stored", "messages": [{"role": "user", "content": "say labelled"}]}`)

	denied := user.startStored(connectShop, "")
	user.await(denied, "suspended")
	user.post("runs/"+denied+"/deny", "{}")
	user.await(denied, "completed")
	writeFile(t, r.fixture("market-case.yaml"), execute(t, old.directory, r.binary(t), "eval", "add", denied))

	encoded, err := json.Marshal(kept)
	check(t, err)
	writeFile(t, db.fixture(r, "market.json"), string(encoded)+"\n")
}

// checkMarket uses everything that generateMarket wrote.
func checkMarket(current *process, db *database, r release, peers *peers) {
	t := current.t
	var kept market
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "market.json"))), &kept))
	user := current.as(kept.Token)

	if got := kept.keyedMessage().sendTo(user); got != kept.Keyed {
		t.Errorf("the repeated message got the Run %s, want %s", got, kept.Keyed)
	}
	user.completes(user.followUp(kept.Keyed, "say again"), "again")

	user.has("runs/"+kept.Asking, "waits.0.deniable", "true")
	if got := user.consent("stored"); got != kept.Client {
		t.Errorf("the login used the client %s, want the stored %s", got, kept.Client)
	}
	user.await(kept.Asking, "completed")
	user.completes(user.followUp(kept.Asking, "lookup"), "lookup done")

	writeFile(t, filepath.Join(current.directory, "market.yaml"), marketSpec(peers))
	writeFile(t, filepath.Join(current.directory, "market-case.yaml"), readFile(t, r.fixture("market-case.yaml")))
	execute(t, current.directory, testenv.RuntimeBinary(t), "eval", "market.yaml", "market-case.yaml")
}

// The other tests of the release's fixtures prove nothing about a kind of data that is not in them.
func TestFixtures_HaveTheDataOfFormat11(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(eleventhRelease)
		checkHasField(t, db, "run_started@11", "parent.declined")
		checkHasField(t, db, "run_started@11", `metadata.psych\.body`)
		checkHasField(t, db, "run_started@11", `[key].#(%"*psych.bytes:*")`)
		checkHasField(t, db, "suspended@11", "deniable")
	})
}

// checkHasField checks that a record whose type starts with tag has the field, which is a gjson path.
func checkHasField(t *testing.T, db *database, tag, field string) {
	t.Helper()
	bodies := column[[]byte](db, `SELECT body FROM records WHERE type LIKE '`+tag+`%'`)
	hasField := func(body []byte) bool { return gjson.GetBytes(journalformat.Expand(body), field).Exists() }
	if !slices.ContainsFunc(bodies, hasField) {
		t.Errorf("no %s record of the fixture has %s", tag, field)
	}
}
