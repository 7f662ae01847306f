package admission

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/core/requestkey"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// matches reports whether a stored Run, given by its first entry, was started by the same request as c. It compares the
// Spec, Scope, preceding Run, message and options.
//
// A new Version of the Spec may have been published between a request and its repeat. That is not the caller's mistake, so
// the Versions may differ, unless they are drafts, which the request itself contains.
func (c *Checked) matches(stored *journal.RunStarted) bool {
	if stored.Version != c.Version.Hash() {
		return !stored.Draft && c.matchesInAnyVersion(stored)
	}
	return stored.TimeZone == c.zone() && c.matchesInAnyVersion(stored)
}

// matchesInAnyVersion is the part of [Checked.matches] that ignores the Version, and the recorded time zone, which depends on it.
func (c *Checked) matchesInAnyVersion(stored *journal.RunStarted) bool {
	sameAgent := stored.Spec == c.Version.Name() && stored.Draft == (c.Draft != nil)
	samePlace := stored.Scope == c.Scope && stored.Follows == c.Follows && stored.Retries == c.retry.runID
	sameMessage := requestkey.SameText(stored.Input, c.Input) && SameAttachments(stored.Attachments, c.Attachments)
	sameContext := requestkey.SameText(stored.Instructions, c.Instructions) && stored.Imported == len(c.Imported)
	sameMetadata := maps.Equal(runmeta.WithoutBody(stored.Metadata), runmeta.WithoutBody(c.Metadata))
	sameOptions := sameMetadata && c.SameOptions(stored.OptionsDigest)
	return sameAgent && samePlace && sameMessage && sameContext && sameOptions
}

// keyReused returns the error for a request that differs from the first one with its key.
func (c *Checked) keyReused() error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(
		"idempotency key %q was used for run %s with a different Spec or input, or different metadata or options", c.Key, c.ID), errcode.KeyReused)
}

// confirmRepeat checks that a request is identical to the one that started the Run in [Request.Repeats].
func (a *Admitter) confirmRepeat(ctx context.Context, r Request) (Result, error) {
	c, err := Validate(r)
	if err != nil {
		return Result{}, err
	}
	c.ID = r.Repeats
	stored, err := runstore.Start(ctx, a.Store, c.ID)
	if stored == nil {
		return Result{}, cmp.Or(err, runlog.UnknownRun(c.ID))
	}
	c.inherited.timeZone = stored.TimeZone
	if !c.matches(stored) {
		return Result{ID: c.ID}, c.keyReused()
	}
	return Result{ID: c.ID, Repeated: true, Started: stored}, nil
}

// SameAttachments reports whether two lists of normalized attachments have the same content. It compares digests, because
// a stored record may have been read without the data.
func SameAttachments(a, b []model.Part) bool {
	return slices.EqualFunc(a, b, func(a, b model.Part) bool { return a.Digest == b.Digest && a.Text == b.Text })
}

// OptionsDigest returns the value for [journal.RunStarted.OptionsDigest]. The request must come from a [Checked].
func (r *Request) OptionsDigest() string { return r.optionsDigest }

// SameOptions reports whether a checked request has the options of an earlier one with the same key, given that one's
// recorded digest. Releases up to 0.5.0 recorded none, and any options match then.
func (r *Request) SameOptions(recorded string) bool {
	return recorded == "" || r.optionsDigest == "" || recorded == r.optionsDigest
}

// digestOptions returns a digest of all that a request specifies besides its message, or "" if repeats need no
// comparison. A record alone does not show these options: for example, an interrupt that finds no Run in progress looks
// like a queued message.
//
// The digest is stored, so it must not change for a request that an earlier release accepts. A new option therefore
// adds its line only if it is set.
func (r *Request) digestOptions() string {
	if r.Key == "" || r.KeyIgnoresOptions || r.isRetry() {
		return ""
	}
	hash := sha256.New()
	line := func(name string, values ...string) {
		hash.Write(stable.Format("%s %q\n", name, values))
	}
	line("choices", r.Choices...)
	line("instructions", r.Instructions)
	line("time zone", r.TimeZone)
	for _, name := range slices.Sorted(maps.Keys(r.Metadata)) {
		line("metadata", name, r.Metadata[name])
	}
	for _, message := range r.Imported {
		line("imported", string(message.Role), message.Text)
	}
	for _, tool := range r.ClientTools {
		line("tool", tool.Name, tool.Description, rawjson.Canonical(tool.InputSchema), fmt.Sprint(tool.ReadOnly, tool.Claimable))
	}
	if r.Call != nil {
		line("call", r.Client, r.Call.Tool, rawjson.Canonical([]byte(r.Call.Arguments)))
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}
