package compat_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// lobby holds what clients of the tenant "massive" obtained while they stored the data of format 15.
type lobby struct {
	Token string
	// Left and Linked are the Runs of two chats with the same request. Both wait for a login, and have the note chat/login.
	Left, Linked string
	// Sessionless has the warning session_missing.
	Sessionless string
	// Rejected failed because the issuer rejected its client.
	Rejected string
}

// lobbySpecs returns the tenant's Specs by name.
func lobbySpecs(peers *peers) map[string]string {
	server := func(name, path, settings string) string {
		return fmt.Sprintf(`{"name": %q, "url": "%s/%s", %s}`, name, peers.origin, path, settings)
	}
	client := fmt.Sprintf(`"oauth": {"grant": "client_credentials", "issuer": %q,
		"preregistered_client_id": "psych", "client_secret_credential": "client-secret"}`, peers.origin)
	specs := map[string]string{
		"login":       server("shop", "mcp", `"oauth": {"grant": "authorization_code"}`),
		"sessionless": server("tickets", "tickets", `"session": "conversation"`),
		"rejected":    server("shop", "mcp", client),
	}
	for name, server := range specs {
		specs[name] = fmt.Sprintf(`{"name": %q, "model": "m", "mcp_servers": [%s]}`, name, server)
	}
	return specs
}

// storeLobby has a process store the tenant "massive" and its Runs and notes.
func storeLobby(p *process, binary string, peers *peers) lobby {
	t := p.t
	token := execute(t, p.directory, binary, "admin", "tokens", "create", "platform/lobby", "--role", "admin,operator,approver")
	operator := p.as(strings.TrimSpace(token))
	operator.awaitAccess("caller")
	_, err := operator.request("PUT", "tenants/massive", "{}")
	check(t, err)
	_, err = operator.request("PUT", "tenants/massive/secrets/client-secret", `{"value": "an expired secret"}`)
	check(t, err)
	for name, definition := range lobbySpecs(peers) {
		_, err := operator.request("PUT", "specs/"+name+"?tenant=massive", definition)
		check(t, err)
	}
	kept := lobby{Token: operator.post("tenants/massive/tokens", `{"principal": "ann"}`).Get("token").Str}
	user := p.as(kept.Token)

	kept.Sessionless = user.runUntil("completed", "sessionless", "tickets__owner {}")
	kept.Rejected = user.runUntil("failed", "rejected", "lookup")
	kept.Left = user.chatUntilLogin("left")
	kept.Linked = user.chatUntilLogin("linked")
	return kept
}

// lookUpInChat sends "lookup" as the first message of a thread, and returns the response. A second call is a Regenerate.
func (p *process) lookUpInChat(thread string) string {
	p.t.Helper()
	const body = `{"model": "login", "messages": [{"role": "user", "content": "lookup"}]}`
	_, response, err := p.exchange("POST", "/v1/chat/completions", body, "Psych-Thread", thread)
	check(p.t, err)
	return response
}

// chatUntilLogin starts a chat whose response asks for a login, and returns the ID of its Run.
func (p *process) chatUntilLogin(thread string) string {
	p.t.Helper()
	p.lookUpInChat(thread)
	id := p.get("conversations?thread=" + thread).Get("conversations.0.last_run_id").Str
	p.await(id, "suspended")
	return id
}

// useLobby uses everything that storeLobby wrote.
func useLobby(p *process, kept lobby) {
	t := p.t
	user := p.as(kept.Token)
	user.awaitAccess("caller")

	user.has("runs/"+kept.Sessionless, "warning_details.#.code", "session_missing")
	user.completes(user.followUp(kept.Sessionless, "tickets__owner {}"), ticketOwner)

	user.has("runs/"+kept.Rejected, "error.message", "cannot get a token")
	user.has("runs/"+kept.Rejected+"/records", `records.#(type=="run_finished").server_rejected`, "true")

	// Without its note, the login would resume the other chat's Run too, and the request would be carried out twice.
	user.consent("login", kept.Linked)
	user.completes(kept.Linked, "lookup done")
	user.has("runs/"+kept.Left, "status", "suspended")
	if response := user.lookUpInChat("left"); !strings.Contains(response, "lookup done") {
		t.Errorf("after the login, Regenerate in the other chat got %s", response)
	}
	user.completes(kept.Left, "lookup done")
}

// generateLobby has the release write the fixtures of format 15. Its replay version is in the program of [generateOffice].
func generateLobby(old *process, db *database, r release, peers *peers) {
	encoded, err := json.Marshal(storeLobby(old, r.binary(old.t), peers))
	check(old.t, err)
	writeFile(old.t, db.fixture(r, "lobby.json"), string(encoded)+"\n")
}

// checkLobby uses everything that generateLobby wrote.
func checkLobby(current *process, db *database, r release) {
	var kept lobby
	check(current.t, json.Unmarshal([]byte(readFile(current.t, db.fixture(r, "lobby.json"))), &kept))
	useLobby(current, kept)
}

// During a rolling upgrade, a chat may reach the release, and its login this build.
func TestRollingUpgrade_LoginResumesOnlyItsOwnChat(t *testing.T) {
	t.Parallel()
	released, binary := lastRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		old := serve(t, released, db, peers)
		current := serve(t, binary, db, peers)
		useLobby(current, storeLobby(old, released, peers))
	})
}

// The other tests of the release's fixtures prove nothing about a kind of data that is not in them.
func TestFixtures_HaveTheDataOfFormat15(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(fifteenthRelease)
		checkHasField(t, db, "tool_call_started@15", "[replay].#(==3)")
		checkHasField(t, db, "model_call_finished", `warning_details.#(code=="session_missing")`)
		if notes := column[string](db, `SELECT name FROM notes WHERE name LIKE 'chat/login%'`); len(notes) != 2 {
			t.Errorf("the fixture has the notes %q, want one for each chat that waits for a login", notes)
		}
	})
}
