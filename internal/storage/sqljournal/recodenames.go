package sqljournal

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
)

// nameSearch fills an [Encoding] with the plain names of a database's documents and notes. It computes candidates from the
// content, and accepts one if its keyed form is a stored name.
type nameSearch struct {
	*Encoding
	Reading

	q Querier
	// unnamed holds the stored names of the documents whose digests are not known yet.
	unnamed map[string]bool
	// unnamedNotes is the same for the notes of lost writes. Its values describe them.
	unnamedNotes map[string]string
}

func (s *nameSearch) run(ctx context.Context) error {
	versions, err := Collect(ctx, s.q, Value[string], `SELECT DISTINCT version FROM psych_journal.runs`)
	if err != nil {
		return err
	}
	for _, version := range versions {
		s.versions[version] = true
	}
	if err := s.eachDocument(ctx, s.nameByBody); err != nil {
		return err
	}
	if err := s.listNotes(ctx); err != nil {
		return err
	}
	if err := s.searchTexts(ctx); err != nil {
		return err
	}
	for name, digest := range s.digests {
		if _, hasPlainName := s.digests[digest]; hasPlainName && name != digest {
			s.twins[digest] = true
		}
	}
	return s.reportUnnamed(ctx)
}

// eachDocument visits the documents that can be decrypted. The [Recoder] reports the others.
func (s *nameSearch) eachDocument(ctx context.Context, visit func(name string, body []byte)) error {
	return s.q.Query(ctx, func(row Row) error {
		var name string
		var stored []byte
		if err := row.Scan(&name, &stored); err != nil {
			return err
		}
		s.Progress()
		if body, err := s.sealing.unsealDocument(name, stored); err == nil {
			visit(name, body)
		}
		return nil
	}, `SELECT digest, body FROM psych_journal.documents`)
}

// nameByBody finds the digest of a document that is named after the SHA-256 of its body, as most are.
func (s *nameSearch) nameByBody(name string, body []byte) {
	prefix, _, isKeyed := strings.Cut(name, keyedMark)
	if !isKeyed || s.sealing == nil {
		s.digests[name] = name
		return
	}
	s.unnamed[name] = true
	for _, candidate := range [][]byte{body, journalformat.Expand(body)} {
		if s.unnamed[name] {
			sum := sha256.Sum256(candidate)
			s.tryDigest(prefix + hex.EncodeToString(sum[:]))
		}
	}
}

func (s *nameSearch) tryDigest(digest string) {
	if name := s.sealing.DocumentName(digest); s.unnamed[name] {
		s.digests[name] = digest
		delete(s.unnamed, name)
	}
}

// listNotes finds the notes that keep a write with an unknown outcome from being repeated. Those of a gateway's clients are
// listed by their prefix, so they can keep a name that an earlier key has made.
func (s *nameSearch) listNotes(ctx context.Context) error {
	return s.q.Query(ctx, func(row Row) error {
		var tenant, name string
		var expires int64
		if err := row.Scan(&tenant, &name, &expires); err != nil {
			return err
		}
		isKeyed := s.sealing != nil && s.sealing.NoteName(name) == name
		if isKeyed && strings.HasPrefix(name, inventory.LostWrite.Name("")) {
			until := time.Unix(0, expires).UTC().Format(time.RFC3339)
			s.unnamedNotes[name] = fmt.Sprintf("the hold of a write of the tenant %q whose Run is deleted, which expires at %s", tenant, until)
		} else {
			s.noteNames[name] = name
		}
		return nil
	}, `SELECT tenant, name, expires_at FROM psych_journal.notes WHERE expires_at > $1 AND (name LIKE $2 OR name LIKE $3)`,
		time.Now().UnixNano(), inventory.LostWrite.Name("%"), inventory.ClientUnknown.Name("%"))
}

// searchTexts finds the remaining names in the records and documents. The digest of a file also covers its tenant, but whatever
// refers to the file quotes it. The name of a lost write follows from the record of its call.
func (s *nameSearch) searchTexts(ctx context.Context) error {
	if len(s.unnamed) == 0 && len(s.unnamedNotes) == 0 {
		return nil
	}
	// leads maps each text that may precede a digest to the part of it that belongs to the digest.
	leads := map[string]string{`"digest":"`: ""}
	for name := range s.unnamed {
		if prefix, _, _ := strings.Cut(name, keyedMark); prefix != "" {
			leads[`"`+prefix] = prefix
		}
	}
	err := s.q.Query(ctx, func(row Row) error {
		var runID, kind string
		var seq int64
		var stored []byte
		if err := row.Scan(&runID, &seq, &kind, &stored); err != nil {
			return err
		}
		s.Progress()
		body, _ := s.sealing.OpenRecord(runID, seq, stored) // the Recoder reports damage
		s.tryQuoted(body, leads)
		if len(s.unnamedNotes) > 0 && strings.HasPrefix(kind, string(journal.TypeToolCallStarted)) {
			s.tryCall(body)
		}
		return nil
	}, `SELECT `+runIDOfRow+`, seq, type, body FROM psych_journal.records`)
	if err != nil || len(s.unnamed) == 0 {
		return err
	}
	return s.eachDocument(ctx, func(_ string, body []byte) { s.tryQuoted(journalformat.Expand(body), leads) })
}

// tryQuoted tries each string of a JSON text that follows one of the leads as a digest.
func (s *nameSearch) tryQuoted(text []byte, leads map[string]string) {
	const maxDigestBytes = 256
	for lead, prefix := range leads {
		for rest, found := text, true; found && len(s.unnamed) > 0; {
			_, rest, found = bytes.Cut(rest, []byte(lead))
			if end := bytes.IndexByte(rest[:min(len(rest), maxDigestBytes)], '"'); end > 0 {
				s.tryDigest(prefix + string(rest[:end]))
			}
		}
	}
}

func (s *nameSearch) tryCall(started []byte) {
	name := inventory.LostWriteName(gjson.GetBytes(started, "name").Str, []byte(gjson.GetBytes(started, "arguments").Raw))
	stored := s.sealing.NoteName(name)
	if _, isUnnamed := s.unnamedNotes[stored]; isUnnamed {
		s.noteNames[stored] = name
		delete(s.unnamedNotes, stored)
	}
}

// reportUnnamed reports what remains without a name, except for documents that only await their deletion.
func (s *nameSearch) reportUnnamed(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(s.unnamed)) {
		var isNeeded bool
		err := s.q.Query(ctx, Into(&isNeeded), `SELECT EXISTS (SELECT 1 FROM psych_journal.run_documents WHERE digest = $1)
			OR EXISTS (SELECT 1 FROM psych_journal.document_links WHERE digest = $1)`, name)
		if err != nil {
			return err
		}
		if isNeeded {
			s.Lost("the document " + name + ", which no readable record names")
		}
	}
	for _, description := range slices.Sorted(maps.Values(s.unnamedNotes)) {
		s.Lost(description)
	}
	return nil
}
