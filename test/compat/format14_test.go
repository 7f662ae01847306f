package compat_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

// omittedNotice is part of the text that replaces a PDF which does not fit the context window.
const omittedNotice = "The file's content is left out"

// archive holds what clients of the tenant "aperture" obtained while they stored the data of format 14.
type archive struct {
	Token string
	// Scanned fetched a PDF that did not fit the context window, and Request is the release's account of its last model request.
	Scanned string
	Request json.RawMessage
	// Overfull has an attachment that did not fit into /files.
	Overfull string
	// Rejected failed because the server rejected its key.
	Rejected string
	// Schedule has counted one failure of an outage.
	Schedule string
}

// newScanner returns a server whose tool "scan" returns a PDF of 300 kB.
func newScanner(t *testing.T) *mcptest.Server {
	blob := base64.StdEncoding.EncodeToString([]byte("%PDF-1.4" + strings.Repeat("\x00", 300_000)))
	resource := fmt.Sprintf(`{"uri": "file:///scan.pdf", "mimeType": "application/pdf", "blob": %q}`, blob)
	scan := func(context.Context, mcptest.Call) mcptest.Result {
		return mcptest.Raw(`{"content": [{"type": "resource", "resource": ` + resource + `}]}`)
	}
	return mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "scan", Call: scan}))
}

// archiveSpecs returns the tenant's Specs by name.
func archiveSpecs(peers *peers) map[string]string {
	server := func(name, path, settings string) string {
		return fmt.Sprintf(`"mcp_servers": [{"name": %q, "url": "%s/%s"%s}]`, name, peers.origin, path, settings)
	}
	specs := map[string]string{
		"stored":   `"model": "m", "files": true`,
		"scanning": `"model": {"model": "m", "context_tokens": 4000}, ` + server("scanner", "scanner", ""),
		"rejected": `"model": "m", ` + server("shop", "mcp", `, "credential": "shop-key", "credential_header": "X-Api-Key"`),
		"monitor":  `"model": "m", "limits": {"deadline": "2s"}, ` + server("down", "down", ""),
	}
	for name, members := range specs {
		specs[name] = fmt.Sprintf(`{"name": %q, %s}`, name, members)
	}
	return specs
}

// generateArchive has the release write the fixtures of format 14. Its replay version is in the program of [generateOffice].
func generateArchive(old *process, db *database, r release, peers *peers) {
	t := old.t
	token := execute(t, old.directory, r.binary(t), "admin", "tokens", "create", "platform/archive", "--role", "admin,operator,approver")
	operator := old.as(strings.TrimSpace(token))
	operator.awaitAccess("caller")
	_, err := operator.request("PUT", "tenants/aperture", "{}")
	check(t, err)
	_, err = operator.request("PUT", "tenants/aperture/secrets/shop-key", `{"value": "a revoked key"}`)
	check(t, err)
	for name, definition := range archiveSpecs(peers) {
		_, err := operator.request("PUT", "specs/"+name+"?tenant=aperture", definition)
		check(t, err)
	}
	kept := archive{Token: operator.post("tenants/aperture/tokens", `{"principal": "ann"}`).Get("token").Str}
	user := old.as(kept.Token)

	kept.Scanned = user.runUntil("completed", "scanning", "scanner__scan {}")
	kept.Request = json.RawMessage(user.get("runs/" + kept.Scanned + "/turns/2/request").Raw)
	kept.Overfull = overfillFiles(user)
	kept.Rejected = user.runUntil("failed", "rejected", "lookup")
	kept.Schedule = scheduleDuringOutage(user, db)

	encoded, err := json.Marshal(kept)
	check(t, err)
	writeFile(t, db.fixture(r, "archive.json"), string(encoded)+"\n")
}

// overfillFiles attaches one file more than a conversation may hold, and returns the Run that got the last one.
func overfillFiles(user *process) string {
	var files []string
	for n := range filename.MaxConversationFiles {
		files = append(files, fmt.Sprintf(`{"name": "%d.txt", "media_type": "text/plain", "data": "YQ=="}`, n))
	}
	latest := user.runUntil("completed", "stored", "say Hello.")
	attach := func(members string) {
		latest = user.post("runs/"+latest+"/follow-up", `{"input": "say Received."`+members+`}`).Get("run_id").Str
		user.completes(latest, "Received.")
	}
	const filesPerMessage = 100
	for batch := range slices.Chunk(files, filesPerMessage) {
		attach(`, "attachments": [` + strings.Join(batch, ", ") + `]`)
	}
	attach(attachment("last.txt", "text/plain", "one too many"))
	return latest
}

// scheduleDuringOutage creates a schedule whose only Run fails because its server is down, and returns the schedule's ID.
func scheduleDuringOutage(user *process, db *database) string {
	at := time.Now().Add(2 * time.Second).Format(time.RFC3339)
	id := user.post("schedules", fmt.Sprintf(`{"spec": "monitor", "input": "say Up.", "at": %q}`, at)).Get("id").Str
	harness.WaitUntil(user.t, "the scheduled Run to fail", func() bool {
		return user.get("schedules/"+id).Get("recent.0.status").Str == "failed"
	})
	// A schedule stores the outcomes that it has seen with its next change.
	user.post("schedules/"+id+"/pause", "{}")
	harness.WaitUntil(user.t, "the outage to be counted", func() bool { return hasCountedOutage(db) })
	return id
}

func hasCountedOutage(db *database) bool {
	isCounted := func(body []byte) bool { return bytes.Contains(body, []byte(`"counted_outage"`)) }
	return slices.ContainsFunc(column[[]byte](db, `SELECT body FROM schedules`), isCounted)
}

// checkArchive uses everything that generateArchive wrote.
func checkArchive(current *process, db *database, r release) {
	t := current.t
	var kept archive
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "archive.json"))), &kept))
	user := current.as(kept.Token)

	request := user.get("runs/" + kept.Scanned + "/turns/2/request")
	if !includes(request.Value(), gjson.ParseBytes(kept.Request).Value()) {
		t.Errorf("the request is rebuilt as %s, want %s", request.Raw, kept.Request)
	}
	user.has("runs/"+kept.Scanned, "warning_details.#.code", "file_omitted")
	continued := user.completes(user.followUp(kept.Scanned, "say Thanks."), "Thanks.")
	user.has("runs/"+continued+"/turns/1/request", "@this", omittedNotice)

	user.has("runs/"+kept.Overfull, "warning_details.#.code", "file_not_saved")
	user.completes(user.followUp(kept.Overfull, "say Thanks."), "Thanks.")

	user.has("runs/"+kept.Rejected+"/records", `records.#(type=="run_finished").server_rejected`, "true")
	user.has("schedules/"+kept.Schedule, "recent.#.status", `["failed"]`)
}

// The other tests of the release's fixtures prove nothing about a kind of data that is not in them.
func TestFixtures_HaveTheDataOfFormat14(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(fourteenthRelease)
		checkHasField(t, db, "tool_call_started@14", "[replay].#(==2)")
		checkHasField(t, db, "run_finished", "server_rejected")
		if !hasCountedOutage(db) {
			t.Error("no schedule of the fixture has counted an outage")
		}
		if !strings.Contains(readFile(t, db.fixture(fourteenthRelease, "archive.json")), omittedNotice) {
			t.Error("the fixture's request has no notice of an omitted file")
		}
	})
}
