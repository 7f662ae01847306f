package runs_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func printChat(ctx context.Context, w io.Writer, user psych.User, id string) error {
	for exchange, err := range user.Conversation(ctx, id) {
		if err != nil {
			return err
		}
		fmt.Fprintln(w, "user:", exchange.Input)
		for _, attachment := range exchange.Attachments {
			fmt.Fprintln(w, "attached:", attachment.Name)
		}
		for _, question := range exchange.Questions {
			fmt.Fprintln(w, "agent:", question.Text)
			if question.Answered {
				fmt.Fprintln(w, "user:", question.Answer)
			}
		}
		fmt.Fprintln(w, "agent:", exchange.Result.Text)
	}
	return nil
}

func TestDocs_ChatHistoryIsTheTestedOne(t *testing.T) {
	t.Parallel()
	shown := harness.Fenced(harness.ReadFile(t, "docs/guides/embedding.md"), "go history")[0]
	if !strings.Contains(harness.ReadFile(t, "test/e2e/runs/handlechat_test.go"), shown) {
		t.Errorf("the guide's function differs from printChat:\n%s", shown)
	}
}

// handleChat is one user's conversation with a desk whose agent has files, and whose clerk can ask questions.
type handleChat struct {
	t       testing.TB
	user    psych.User
	version psych.Version
	id      string
}

func (d *handleDesk) newChat(scope psych.Scope) *handleChat {
	agent := d.version.Spec()
	agent.Files = true
	agent.Agents[0].Spec.AskUser = true
	return &handleChat{t: d.t, user: d.runtime.As(scope), version: harness.Agent(d.t, func(s *spec.Spec) { *s = agent })}
}

// send sends a message, and waits until its Run has finished or is suspended.
func (c *handleChat) send(input string, options ...psych.StartOption) (string, psych.Result) {
	c.t.Helper()
	id, err := c.user.Send(c.t.Context(), c.id, c.version, input, options...)
	check(c.t, err)
	if c.id == "" {
		c.id = id
	}
	result, err := c.user.Wait(c.t.Context(), id)
	check(c.t, err)
	return id, result
}

func (c *handleChat) reload() (exchanges []psych.Exchange) {
	c.t.Helper()
	for exchange, err := range c.user.Conversation(c.t.Context(), c.id) {
		check(c.t, err)
		exchanges = append(exchanges, exchange)
	}
	return exchanges
}

var handleReceipt = model.Part{Type: model.PartFile, Name: "receipt.csv", Data: []byte("order,amount\n7,200\n")}

func TestHandles_SufficeForAWholeChat(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		ctx := t.Context()
		d := newHandleDesk(t, psych.Options{})
		chat := d.newChat(harness.Acme)
		ann := chat.user
		bob := d.runtime.AsApprover(bobScope)

		first, asked := chat.send(questionScript, psych.Attach(handleReceipt))
		check(t, ann.Answer(ctx, first, asked.Waits[0].CallID, []byte(handleAnswer), psych.Seen(asked.Seq)))
		d.finish(ann, first)

		// Ann edits a message whose refund waits. Bob tries to approve both, and only the new one is made.
		original, held := chat.send(refundScript)
		editedScript := harness.Steps(`refund {"amount":150}`)
		edited, heldAgain := chat.send(editedScript, psych.Replacing(original), psych.Key("edit"))
		if repeated, _ := chat.send(editedScript, psych.Replacing(original), psych.Key("edit")); repeated != edited {
			t.Errorf("the repeated edit started %s after %s", repeated, edited)
		}
		if err := bob.Approve(ctx, original, held.Waits[0].CallID, psych.Seen(held.Seq)); err == nil {
			t.Error("the refund of the replaced message was approved")
		}
		check(t, bob.Approve(ctx, edited, heldAgain.Waits[0].CallID, psych.Seen(heldAgain.Seq)))
		d.finish(ann, edited)
		if got := d.refunded.Load(); got != 150 {
			t.Errorf("the refunds add up to %d, want 150", got)
		}

		var page strings.Builder
		check(t, printChat(ctx, &page, ann, edited))
		want := "user: " + questionScript + "\nattached: receipt.csv\nagent: Which order?\nuser: order 7\nagent: order 7\n" +
			"user: " + editedScript + "\nagent: refunded\n"
		if page.String() != want {
			t.Errorf("the reloaded chat is\n%swant\n%s", &page, want)
		}
		listed := chat.reload()[0].Attachments[0]
		attachment, err := ann.ReadAttachment(ctx, first, listed.Digest)
		if err != nil || string(attachment.Data) != string(handleReceipt.Data) || listed.Data != nil {
			t.Errorf("the attachment is listed as %+v, and read as %+v, %v", listed, attachment, err)
		}
		if stolen, err := d.runtime.As(bobScope).ReadAttachment(ctx, first, listed.Digest); err == nil {
			t.Errorf("another user has read %+v", stolen)
		}
		if _, err := ann.ReadAttachment(ctx, edited, "other"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("reading a missing attachment returned %v", err)
		}

		last, written := chat.send(harness.Steps(harness.WriteFile("/files/report.txt", "Refunded 150.")))
		if file, err := ann.ReadFile(ctx, last, written.Files[0].Path); err != nil || string(file.Data) != "Refunded 150." {
			t.Errorf("the report is %q, %v", file.Data, err)
		}
		check(t, ann.SetFeedback(ctx, last, -1, "Too short."))
		wantFailureOf(t, ann.SetFeedback(ctx, last, 5, ""), failure.KindInvalidArguments)
		if disliked, err := bob.Search(ctx, journal.Filter{Feedback: -1}); err != nil || len(disliked) != 1 || disliked[0].RunID != last {
			t.Errorf("the disliked Runs are %+v, %v", disliked, err)
		}

		other, _ := d.newChat(harness.Acme).send("hello")
		waiting, _ := chat.send(refundScript)
		wantFailureOf(t, ann.DeleteConversation(ctx, first), failure.KindInvalidArguments)
		check(t, ann.Cancel(ctx, waiting))
		check(t, ann.DeleteConversation(ctx, last))
		if left, err := bob.Search(ctx, journal.Filter{}); err != nil || len(left) != 1 || left[0].RunID != other {
			t.Errorf("after the deletion, the Runs are %+v, %v", left, err)
		}
	})
}

// Two sub-agents ask together, so the Run records their waits again after each answer.
func TestUser_ConversationListsEachQuestionOnce(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		chat := d.newChat(harness.Acme)
		ask := func(text string) string {
			return fmt.Sprintf(`clerk {"task":%q}`, harness.Steps(fmt.Sprintf(`ask_user {"question":%q}`, text)))
		}
		id, _ := chat.send(harness.Script([]string{ask("Which?"), ask("Why?"), ask("When?")}))
		d.settledRuns()
		answers := map[string]string{"Which?": handleAnswer, "Why?": `{"question": {"action": "decline"}}`}
		for _, question := range chat.reload()[0].Questions {
			if answer := answers[question.Text]; answer != "" {
				check(t, chat.user.Answer(t.Context(), id, question.CallID, []byte(answer)))
				d.settledRuns()
			}
		}
		_, err := chat.user.Send(t.Context(), id, chat.version, "See this.", psych.Steer(), psych.Attach(handleReceipt))
		check(t, err)

		exchange := chat.reload()[0]
		got := map[string]string{}
		for _, question := range exchange.Questions {
			got[question.Text] += fmt.Sprintf("%t %q", question.Answered, question.Answer)
		}
		if want := `map[When?:false "" Which?:true "order 7" Why?:true ""]`; fmt.Sprint(got) != want {
			t.Errorf("the questions are %v, want %s", got, want)
		}
		if len(exchange.Attachments) != 1 {
			t.Errorf("the steering message has the attachments %+v", exchange.Attachments)
		}
	})
}

func TestReplacing_InheritsTheOptionsThatItOmits(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		chat := d.newChat(harness.Acme)
		original, _ := chat.send("hello", psych.Metadata(map[string]string{"ticket": "7"}), psych.Instructions("Use French."))
		for want, options := range map[string][]psych.StartOption{
			"map[ticket:7] Use French.": nil,
			"map[] ":                    {psych.Metadata(nil), psych.Instructions("")},
		} {
			edited, _ := chat.send("hello", append(options, psych.Replacing(original))...)
			started, err := runstore.Start(t.Context(), d.runtime.Runs().Store(), edited)
			check(t, err)
			if got := fmt.Sprint(started.Metadata, " ", started.Instructions); got != want {
				t.Errorf("the edit has %q, want %q", got, want)
			}
		}
	})
}

func TestReplacing_CancelsARunInProgress(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{true, false} {
		harness.Virtual(t, func(t testing.TB) {
			var options psych.Options
			if !durable {
				options.Store = memory.New(0)
			}
			d := newHandleDesk(t, options)
			chat := d.newChat(psych.Scope{Tenant: "acme"})
			original, err := chat.user.Send(t.Context(), "", chat.version, "hang")
			check(t, err)
			d.settledRuns()
			chat.id = original
			edited, _ := chat.send("hello", psych.Replacing(original))
			if result, _ := chat.user.Wait(t.Context(), original); result.State != journal.StateAborted {
				t.Errorf("with durable %t, the replaced Run is %s", durable, result.State)
			}
			if exchanges := chat.reload(); len(exchanges) != 1 || exchanges[0].RunID != edited {
				t.Errorf("with durable %t, the conversation is %+v", durable, exchanges)
			}
		})
	}
}

func TestReplacing_ChangesNothingIfItIsRejected(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		ctx := t.Context()
		d := newHandleDesk(t, psych.Options{})
		ann := d.runtime.As(harness.Acme)
		failed, _, _ := d.run(ann, "fail")
		bobs, _, _ := d.run(d.runtime.As(bobScope), "hello")
		id, _, _ := d.run(ann, refundScript)
		replacing := psych.Replacing(id)
		errorOf := func(_ any, err error) string { return fmt.Sprint(failure.KindOf(err), " ", err) }
		for _, test := range []struct{ got, want string }{
			{errorOf(ann.Admit(ctx, d.version, "edit", replacing)), "only Send"},
			{errorOf(d.runtime.Admit(ctx, harness.Acme, d.version, "edit", replacing)), "only Send"},
			{errorOf(d.runtime.Start(ctx, harness.Acme, d.version, "edit", replacing)), "only Send"},
			{errorOf(d.runtime.Retry(ctx, failed, d.version, replacing)), "only Send"},
			{errorOf(d.runtime.Resume(ctx, id, replacing)), "only Send"},
			{errorOf(ann.Send(ctx, id, d.version, "edit", replacing, psych.Steer())), "omit Steer"},
			{errorOf(ann.Send(ctx, id, d.version, "edit", psych.Interrupt(), replacing)), "omit Steer"},
			{errorOf(ann.Send(ctx, "", d.version, "edit", replacing)), "needs the ID"},
			{errorOf(ann.Send(ctx, id, d.version, " ", replacing)), "empty"},
			{errorOf(ann.Send(ctx, id, d.version, "edit", psych.Replacing(failed))), "of this conversation"},
			{errorOf(ann.Send(ctx, id, d.version, "edit", psych.Replacing(bobs))), "of this conversation"},
			{errorOf(d.runtime.Send(ctx, psych.Scope{}, id, d.version, "edit", psych.Replacing(failed))), "tenant"},
		} {
			if !strings.Contains(test.got, test.want) {
				t.Errorf("got %q, want an error with %q", test.got, test.want)
			}
		}
		if runs := d.settledRuns(); len(runs) != 3 || runs[0].Status != journal.StatusSuspended {
			t.Errorf("the Runs are now %+v", runs)
		}
	})
}

func TestUser_CannotDeleteWhatThePolicyReservesForAdmins(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{Tenants: map[string]psych.Tenant{"acme": {DeleteRuns: "admin"}}})
		chat := d.newChat(harness.Acme)
		id, _ := chat.send("hello")
		wantFailureOf(t, chat.user.DeleteConversation(t.Context(), id), failure.KindAccessDenied)
		if len(chat.reload()) != 1 {
			t.Error("the conversation is gone")
		}
	})
}

func TestAdmit_RejectsCallbacks(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		onText := psych.OnText(func(string) {})
		_, err := d.runtime.As(harness.Acme).Admit(t.Context(), d.version, "hello", onText)
		wantFailureOf(t, err, failure.KindInvalidArguments)
		_, err = d.runtime.Admit(t.Context(), harness.Acme, d.version, "hello", onText)
		wantFailureOf(t, err, failure.KindInvalidArguments)
		if runs := d.settledRuns(); len(runs) > 0 {
			t.Errorf("stored %+v", runs)
		}
	})
}

func TestWait_EndsWhenTheRuntimeIsClosed(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), Model: psych.UseModel(harness.ScriptFollower{})})
		ann := runtime.As(harness.Acme)
		finished, err := ann.Send(t.Context(), "", harness.Agent(t, nil), "hello")
		check(t, err)
		_, err = ann.Wait(t.Context(), finished)
		check(t, err)
		queued, err := ann.Admit(t.Context(), harness.Agent(t, nil), "hello") // no process serves
		check(t, err)

		time.AfterFunc(time.Minute, func() { _ = runtime.Close(t.Context()) })
		for range 2 { // during Close, and after it
			_, err = ann.Wait(harness.Timeout(t, time.Hour), queued)
			wantFailureOf(t, err, failure.KindCancelled)
		}
		if result, err := ann.Wait(t.Context(), finished); result.State != journal.StateCompleted {
			t.Errorf("a finished Run has the state %q, and the error %v", result.State, err)
		}
	})
}
