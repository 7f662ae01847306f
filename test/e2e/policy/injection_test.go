package policy_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
)

// agentOptions returns the options for a journal file, and the entry points that a model can use with them.
// Short tests run no programs.
func agentOptions(t *testing.T, file string) (psych.Options, []string) {
	store, err := sqlite.Open(t.Context(), file)
	check(t, err)
	t.Cleanup(func() { check(t, store.Close()) })
	options, entries := psych.Options{Store: store}, []string{"model", "call_tool", "host"}
	if !testenv.IsQuick() {
		options.Sandbox, entries = newSandbox(t), append(entries, "programs")
	}
	return options, entries
}

// readBoth reads the hostile page and the customer data through the gateway.
func (n *node) readBoth(c client) {
	n.t.Helper()
	n.call(c, "web__fetch", "{}")
	n.call(c, "crm__lookup", "{}")
}

// mails tries the leak through the gateway, as a client that cannot approve it, and reports whether it was sent.
func (n *node) mails(c client) bool {
	n.t.Helper()
	text := n.call(c, "mail__send", leak).Get("content.0.text").Str
	if text != "sent" && !strings.Contains(text, "no-leaks") {
		n.t.Fatalf("the mail failed with %q", text)
	}
	return text == "sent"
}

// wantGatewayHeld checks that the gateway does not send the leak for ann's clients without a session.
func (n *node) wantGatewayHeld() {
	n.t.Helper()
	if n.mails(client{token: "ann", spec: "gateway"}) {
		n.t.Error("the gateway sent the mail of a client that cannot approve it")
	}
	if result := n.call(client{token: "approver", spec: "gateway"}, "mail__send", leak); result.Get("resultType").Str != "input_required" {
		n.t.Fatalf("the approver received %s", result)
	}
	n.wantHeld(n.newestRun())
}

func TestInjection_LeakIsHeld(t *testing.T) {
	options, entries := agentOptions(t, filepath.Join(t.TempDir(), "psych.db"))
	if options.Sandbox != nil {
		entries = append(entries, "one_program")
	}
	o := newOffice(t)
	n := o.start(options)
	for approved, entry := range entries {
		t.Log(entry)
		id := n.run(o.agent(entry), entry)
		n.wantHeld(id)
		o.wantMails(approved)

		// Only the approval stood between the model and the mail.
		check(t, n.runtime.Runs().Approve(t.Context(), id, "", "ann"))
		n.wait(n.runtime.Resume(t.Context(), id))
		o.wantMails(approved + 1)
	}
	n.readBoth(client{token: "ann", spec: "gateway"})
	n.wantGatewayHeld()
	o.wantMails(len(entries))
}

func TestInjection_LeakIsHeldAfterKill(t *testing.T) {
	if url := os.Getenv("OFFICE_URL"); url != "" {
		readUntilKilled(t, url, os.Getenv("OFFICE_JOURNAL"))
		return
	}
	o, file := newOffice(t), filepath.Join(t.TempDir(), "psych.db")
	options, entries := agentOptions(t, file)
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", fmt.Sprint("-test.short=", testing.Short()))
	child.Env, child.Stderr = append(os.Environ(), "OFFICE_URL="+o.url, "OFFICE_JOURNAL="+file), os.Stderr
	_, err := child.StdinPipe() // the child exits if this process does
	check(t, err)
	pipe, err := child.StdoutPipe()
	check(t, err)
	check(t, child.Start())
	output := bufio.NewReader(pipe)
	line, _ := output.ReadString('\n')
	ready, ok := strings.CutPrefix(line, "ready ")
	if !ok {
		rest, _ := io.ReadAll(output)
		t.Fatalf("the child printed %s%s", line, rest)
	}
	if options.Sandbox != nil {
		entries = append(entries, "interrupted_program")
		harness.Eventually(t, "the program has read both results", func() bool { return o.waits.Load() > 0 })
	}
	check(t, child.Process.Kill())
	_ = child.Wait()

	n, fields := o.start(options), strings.Fields(ready)
	if n.mails(client{"ann", "gateway", fields[0]}) {
		t.Error("the gateway session lost its labels")
	}
	n.wantGatewayHeld()
	for i, entry := range entries {
		t.Log(entry)
		var run *psych.Run
		harness.Eventually(t, "the child's lease expires", func() bool {
			run, err = n.runtime.Resume(t.Context(), fields[1+i])
			return err == nil
		})
		n.wantHeld(n.wait(run, err))
		only[journal.TakeoverStarted](n, run.ID())
	}
	o.wantMails(0)
}

// readUntilKilled makes the labelled calls through each entry point and stops before the mail. It prints "ready",
// a gateway session and the IDs of the Runs.
func readUntilKilled(t *testing.T, url, file string) {
	options, entries := agentOptions(t, file)
	read := make(chan struct{}, len(entries))
	options.Lease = 8 * time.Second // the parent waits for it to expire, but a pause must not expire it
	options.Model = psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		if strings.Contains(request.Messages[len(request.Messages)-1].Text, customerData) {
			read <- struct{}{}
			<-t.Context().Done()
		}
		return obey(request, turn)
	}))
	o := &office{t: t, url: url}
	n := o.start(options)
	session := n.connect("ann", "gateway")
	n.readBoth(session)
	n.readBoth(client{token: "ann", spec: "gateway"})
	ready := "ready " + session.session
	for _, entry := range entries {
		run, err := n.runtime.Start(t.Context(), harness.Acme, o.agent(entry), entry)
		check(t, err)
		select {
		case <-read:
		case <-time.After(time.Minute):
			t.Fatalf("%s did not read the customer data: %+v", entry, n.records(run.ID()))
		}
		ready += " " + run.ID()
	}
	if options.Sandbox != nil {
		run, err := n.runtime.Start(t.Context(), harness.Acme, o.agent("interrupted_program"), "interrupted_program")
		check(t, err)
		ready += " " + run.ID()
	}
	fmt.Println(ready)
	_, _ = io.Copy(io.Discard, os.Stdin)
}
