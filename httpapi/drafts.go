package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// target is the Version of a Spec that a new message is sent to. It is either published, or a draft that an admin is
// trying out.
type target struct {
	version spec.Version
	// draft is nil if the Version is published. For a draft, it is the function that records the new Run in the audit
	// log, together with its author.
	draft admission.AuditDraft
	// owner is the tenant on whose behalf an operator is trying the draft. It is "" for a published Version, and if the
	// caller is not an operator.
	owner string
	// repeats is set if the Spec is not published here, but the request's idempotency key belongs to a Run. It is that
	// Run's ID, and version is the Run's.
	repeats string
}

// startDraft runs a draft: it sends a message to the unpublished Spec in the request's body. The caller must be allowed
// to publish that Spec.
func (a *API) startDraft(r request) (response, error) {
	client := a.admin(r)
	if err := client.CheckWrite(r.managedTenant()); err != nil {
		return response{}, err
	}
	if err := r.checkAdminQuery([]string{"tenant", inTenantParameter, "wait", "stream"}); err != nil {
		return response{}, err
	}
	if err := r.checkDraftTenant(); err != nil {
		return response{}, err
	}
	var body struct {
		userInput

		Definition   json.RawMessage   `json:"definition"`
		Conversation string            `json:"conversation"`
		Mode         conversation.Mode `json:"mode"`
		Grants       []string          `json:"grants"`
	}
	if err := r.readUpTo(&body, maxInputBody); err != nil {
		return response{}, err
	}
	version, err := r.parseDraft(body.Definition)
	if err != nil {
		return response{}, err
	}
	draft := agentrun.Draft{Version: version, Owner: r.managedTenant()}
	target := a.draftTarget(r, draft)
	if _, err := body.request(r, target); err != nil { // a bad message must not store skills
		return response{}, err
	}
	if draft.Owner != admin.Platform {
		if err := a.service(r).CheckGrants(version, body.Grants); err != nil {
			return response{}, err
		}
	}
	if body.Conversation != "" {
		newest, err := a.findOwnConversation(r, body.Conversation)
		if err != nil {
			return response{}, err
		}
		body.Conversation = newest.Conversation
		if err := a.checkDraftConversation(r, body.Conversation, draft, body.Grants); err != nil {
			return response{}, err
		}
	} else if body.Mode != "" {
		return response{}, invalid("mode needs a conversation")
	}
	if err := client.PrepareDraft(r.Context(), r.managedTenant(), version); err != nil {
		return response{}, err
	}
	if body.Conversation == "" {
		return a.admit(r, target, body.userInput, "")
	}
	message := conversation.Message{Conversation: body.Conversation, Mode: body.Mode}
	message.Choices = []string{"draft " + version.Hash()}
	return a.deliver(r, target, body.userInput, message)
}

// parseDraft parses a definition that is a JSON object, or a string of YAML.
func (r request) parseDraft(definition json.RawMessage) (spec.Version, error) {
	if len(definition) == 0 || string(definition) == "null" {
		return spec.Version{}, invalid("definition is missing: set it to the Spec, as an object or as a string of YAML")
	}
	yaml, isString := decodeAs[string](definition)
	if isString && len(yaml) > maxBody {
		return spec.Version{}, tooLarge("definition", maxBody)
	}
	if isString {
		definition = []byte(yaml)
	}
	body, skills, err := detachSkills(definition) // it leaves YAML unchanged, which is never that large
	if err != nil {
		return spec.Version{}, err
	}
	defer membudget.Mark(r.Context())() // the draft's Run may need the memory
	if err := r.admitDocument(body); err != nil {
		return spec.Version{}, err
	}
	return r.parseNamedSpec(body, skills)
}

func (a *API) draftTarget(r request, draft agentrun.Draft) target {
	forDraft := target{version: draft.Version, draft: func(ctx context.Context, runID string) error {
		if err := a.admin(r).RecordDraft(ctx, draft.Version, runID); err != nil {
			return err
		}
		return a.service(r).RecordAuthor(ctx, runID, r.token())
	}}
	if r.caller.Is(access.Operator) {
		forDraft.owner = draft.Owner
	}
	return forDraft
}

// label returns the metadata to store with a message. If an operator is trying a draft, it adds the tenant that owns
// the draft, under [runstore.DraftOwnerLabel]. It rejects a draft's message that sets this key itself.
func (t target) label(metadata map[string]string) (map[string]string, error) {
	if _, reserved := metadata[runstore.DraftOwnerLabel]; reserved && t.draft != nil {
		return nil, invalid("the metadata key %s is reserved", runstore.DraftOwnerLabel)
	}
	if t.owner == "" {
		return metadata, nil
	}
	labelled := map[string]string{runstore.DraftOwnerLabel: t.owner}
	maps.Copy(labelled, metadata)
	return labelled, nil
}

// checkDraftConversation checks that the caller may try a draft in an existing conversation. The new message may be
// delivered to an unfinished Run, which keeps the draft with which it started. So the caller must still be allowed to
// publish the draft of every unfinished Run. The conversation's drafts must also all belong to the same tenant.
func (a *API) checkDraftConversation(r request, id string, draft agentrun.Draft, grants []string) error {
	own := r.caller.Scope
	runs, err := a.runs.SearchForDisplay(r.Context(), journal.Filter{
		Query:        journal.Query{Tenant: own.Tenant, Principal: own.Principal, Limit: 2 * runstore.MaxQueued},
		Conversation: id,
		Kind:         journal.KindAgent,
	})
	if err != nil {
		return err
	}
	checked := map[string]bool{draft.Version.Hash(): true}
	for _, run := range runs {
		if owner := run.Metadata[runstore.DraftOwnerLabel]; run.Draft && owner != "" && owner != draft.Owner {
			return forbidden(fmt.Sprintf("the conversation tries a draft for the tenant %q, not for %q; start a new conversation", owner, draft.Owner))
		}
		if run.Status.Ended() || checked[run.Version] {
			continue
		}
		checked[run.Version] = true
		started, err := a.runs.Started(r.Context(), run.RunID)
		if started != nil && started.Draft {
			_, err = a.service(r).AuthorizeDraft(r.Context(), a.admin(r), started, grants)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// continued returns the target of a message that continues one of the caller's Runs: the published Version of its Spec,
// or the Run's own Version if that is a draft.
func (a *API) continued(r request, runID, name string) (target, error) {
	if draft, err := a.ownDraft(r, runID); err != nil || draft.draft != nil {
		return draft, err
	}
	version, err := a.visibleSpec(r, name)
	return target{version: version}, err
}

// ownDraft returns the draft that the Run runID uses, as the target for a message that continues that Run. It fails if
// the caller may no longer publish the draft. It returns the zero target if the Run does not use a draft, or is not the
// caller's.
//
// If the caller is not an admin, ownDraft returns the zero target without reading the Run, which saves a read for
// ordinary users. A former admin still cannot continue a draft, because admission rejects the message later.
func (a *API) ownDraft(r request, runID string) (target, error) {
	if !r.caller.Is(access.Admin) || runID == "" || strings.ContainsRune(runID, 0) || !utf8.ValidString(runID) { // PostgreSQL rejects such text
		return target{}, nil
	}
	started, err := a.runs.Started(r.Context(), runID)
	if started == nil || !started.Draft || started.Scope != r.caller.Scope || started.Parent != nil {
		return target{}, err
	}
	draft, err := a.service(r).AuthorizeDraft(r.Context(), a.admin(r), started, nil)
	if err == nil && started.Conversation != "" {
		err = a.checkDraftConversation(r, started.Conversation, draft, nil)
	}
	return a.draftTarget(r, draft), err
}

func readSpecReach(c admin.Client, r request) (response, error) {
	reach, err := c.SpecReach(r.Context(), r.managedTenant(), r.PathValue("spec"))
	return response{body: reach}, err
}
