package sqljournal

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"strconv"

	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

// The table run_labels is an index for searches. It has nothing to do with a conversation's labels, such as
// "untrusted". Each row states one fact about a Run: a metadata entry, a tool that it called, a score that it received,
// the code of a warning, or that it is a draft. Most labels are hashes. The hashed text of a metadata label starts with a digit and the others
// do not, so a caller cannot forge a tool or score label through metadata.

// draftLabel marks a Run that tries out a draft of a Spec. Unlike the other labels it is not hashed, so that it can be
// part of a constant SQL string.
const draftLabel = "draft"

func metadataLabel(key, value string) string {
	return labelDigest(strconv.Itoa(len(key)) + ":" + key + value)
}

// metadataLabels returns the labels of a Run's metadata and thread, before [Sealing.label] is applied.
func metadataLabels(started *journal.RunStarted) (labels []string) {
	for key, value := range started.Metadata {
		labels = append(labels, metadataLabel(key, value))
	}
	if started.Thread != "" && started.Thread != started.Metadata[runindex.ThreadLabel] {
		labels = append(labels, metadataLabel(runindex.ThreadLabel, started.Thread))
	}
	return labels
}

// label returns the stored form of a [metadataLabel]. An encrypted store keys it, because a plain hash would confirm a
// guessed value, such as a member's number.
func (k *Sealing) label(digest string) label {
	switch {
	case k == nil:
		return label{digest: digest}
	case k.isConverting():
		return label{digest: k.keyed("label", digest), unkeyed: digest}
	default:
		return label{digest: k.keyed("label", digest)}
	}
}

// toolLabel returns the label of the Runs that called the named tool. It uses only 8 bytes of the hash, because a Run
// writes it to the table and three indexes for each tool that it calls. If the hashes of two names collide, a search
// for one tool also lists the Runs that called the other.
func toolLabel(name string) string {
	sum := sha256.Sum256([]byte("tool:" + name))
	return base64.RawURLEncoding.EncodeToString(sum[:8])
}

func scoreLabel(score int) string { return labelDigest("score:" + strconv.Itoa(score)) }

func warningLabel(code string) string { return labelDigest("warning:" + code) }

// SearchesWarnings implements [journal.WarningSearcher].
func (*Store) SearchesWarnings() {}

// labelDigest hashes a label, so that one of any length and content fits in an index.
func labelDigest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// label is a value that a Run must have in the search index run_labels in order to match a filter, such as the hash of
// a tool's name.
type label struct {
	digest string
	// unkeyed, if set, is the form that a Run has instead until it is converted. No Run has both.
	unkeyed string
	// literal means that the digest is written into the SQL text instead of being passed as a parameter. It is set for
	// labels that many Runs share. PostgreSQL plans a parameter for the average label, which is a metadata value that
	// only one Run has. For a popular tool, that plan would sort all Runs that ever called it.
	literal bool
}

// condition returns the SQL condition that the column label has this label, for the query q. It contains either a quoted
// literal, or placeholders that it binds.
func (l label) condition(q *runQuery) string {
	switch {
	case l.literal:
		q.hint = HintGenerated
		return "label = '" + l.digest + "'"
	case l.unkeyed != "":
		return "label IN (" + q.bind(l.digest) + ", " + q.bind(l.unkeyed) + ")"
	default:
		return "label = " + q.bind(l.digest)
	}
}

func requiredLabels(f journal.Filter, sealing *Sealing) (labels []label) {
	for key, value := range f.Metadata {
		labels = append(labels, sealing.label(metadataLabel(key, value)))
	}
	if f.Feedback != 0 {
		labels = append(labels, label{digest: scoreLabel(f.Feedback), literal: true})
	}
	if f.Tool != "" {
		labels = append(labels, label{digest: toolLabel(f.Tool), literal: true})
	}
	if f.Warning != "" {
		labels = append(labels, label{digest: warningLabel(string(f.Warning)), literal: true})
	}
	return labels
}

// commonLabel is the threshold for a common search label: one that at least this many Runs have. When filterLabels
// looks for the rarest label, it stops counting at this number.
const commonLabel = 1000

// filterLabels returns the search labels that a Run must have to match a filter, with the rarest one first. If search
// is true, the query should find its candidate Runs through the index of that first label. search is false if another
// index is likely to yield fewer candidates, as in a search for a common tool within one Version.
func (s *Store) filterLabels(ctx context.Context, f journal.Filter) (labels []label, search bool, err error) {
	labels = requiredLabels(f, s.sealing)
	rareStatus := f.Status != "" && f.Status != journal.Status(journal.StateCompleted)
	selective := f.Principal != "" || rareStatus
	hasOtherIndex := len(f.Metadata) == 0 && (f.Version != "" || f.Spec != "" || selective)
	// A chat message may search for its thread, and must not wait for the counts below.
	isUsersMetadata := len(f.Metadata) > 0 && f.Principal != "" && mayScan(f) && f.Metadata[runindex.ThreadLabel] == ""
	if len(labels) == 0 || (len(labels) == 1 && !hasOtherIndex && !isUsersMetadata) {
		return labels, len(labels) == 1, nil
	}
	fewest := int64(commonLabel)
	for i, label := range labels {
		q := &runQuery{dialect: s.db.Dialect()}
		sample := `SELECT 1 FROM psych_journal.run_labels WHERE ` + label.condition(q) + ` ORDER BY started_at LIMIT ` + q.bind(fewest)
		count, err := Select(ctx, s.db, Value[int64], q.hint+`SELECT count(*) FROM (`+sample+`) AS sample`, q.args...)
		if err != nil {
			return nil, false, err
		}
		if count[0] < fewest {
			fewest = count[0]
			labels[0], labels[i] = label, labels[0]
		}
	}
	if isUsersMetadata && fewest == commonLabel {
		// Many Runs have this metadata, as with plan=pro. If the user has fewer, it is faster to check those.
		user := journal.Filter{Query: journal.Query{Tenant: f.Tenant, Principal: f.Principal}, Kind: f.Kind}
		count, _, err := s.spanOfNewest(ctx, user, commonLabel)
		return labels, count == commonLabel, err
	}
	search = fewest < commonLabel || !hasOtherIndex
	if !search && !selective {
		search, err = s.isSparser(ctx, labels[0], f)
	}
	return labels, search, err
}

// isSparser reports whether a label matches fewer of the recent Runs than the filter's Version or Spec does, so that
// the search should use the label's index. It compares the age of the 1,000th newest entry of each index. For example,
// if one in 500 Runs of a Spec is rated bad, a page of 50 such Runs takes 50 entries of the label's index, but 25,000
// of the Spec's.
func (s *Store) isSparser(ctx context.Context, label label, f journal.Filter) (bool, error) {
	q := &runQuery{dialect: s.db.Dialect()}
	column := "spec"
	value := f.Spec
	if f.Version != "" {
		column = "version"
		value = f.Version
	}
	rest := ` ORDER BY started_at DESC LIMIT 1 OFFSET ` + strconv.Itoa(commonLabel-1)
	if f.Tenant != "" {
		rest = ` AND tenant = ` + q.bind(f.Tenant) + rest
	}
	labelled := `SELECT started_at FROM psych_journal.run_labels` + q.tenantIndex(f, "labels_by_time", "labels_by_tenant") +
		` WHERE ` + label.condition(q) + rest
	rival := `SELECT started_at FROM psych_journal.runs` + q.tenantIndex(f, "runs_by_"+column, "runs_by_tenant_"+column) +
		` WHERE ` + column + ` = ` + q.bind(value) + ` AND kind = ` + q.bind(string(cmp.Or(f.Kind, journal.KindAgent))) + rest
	found, err := Select(ctx, s.db, Value[int64], HintGenerated+`SELECT 1 WHERE coalesce((`+labelled+`), 0) < (`+rival+`)`, q.args...)
	return len(found) > 0, err
}
