package sqljournal

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
)

// A document's digest would confirm a guess of its content, such as a short message. So an encrypted store keeps each
// document under a keyed name, and its tables of references hold only such names. There are three exceptions:
//
//   - A Spec is sealed, but keeps its Version as its name, because statements join it with the column runs.version.
//   - Skills are the operator's files, which statements compare with published Specs. They are not sealed.
//   - A document from before the key has its digest as its name until it is converted.
//
// A reader therefore requests both the keyed name and the digest.

// skillPrefix starts the digests of all documents that belong to skills.
const skillPrefix = "skill"

// DocumentName returns the keyed name of a document. It keeps a prefix such as "tools-", by which statements tell the
// kinds of documents apart.
func (k *Sealing) DocumentName(digest string) string {
	if k == nil || digest == "" || strings.HasPrefix(digest, skillPrefix) {
		return digest
	}
	return digest[:strings.IndexByte(digest, '-')+1] + k.keyed("document", digest)
}

// AppendedName returns the name under which one of an append's own documents is stored.
func (k *Sealing) AppendedName(pending *groupcommit.Append, digest string) string {
	if pending.First != nil && digest == pending.First.Version {
		return digest
	}
	return k.DocumentName(digest)
}

// HasUnkeyedDocuments reports whether a document may still be stored under its digest. A new link must then lead to
// that name too if it exists, or the document would be deleted while it is needed.
func (k *Sealing) HasUnkeyedDocuments() bool { return k.isConverting() }

// SealDocument returns the stored form of a document's body, which may be compressed.
func (k *Sealing) SealDocument(name string, body []byte) []byte {
	if k == nil || strings.HasPrefix(name, skillPrefix) {
		return body
	}
	return k.seal(documentBody, body, name)
}

// unsealDocument reverses [Sealing.SealDocument].
func (k *Sealing) unsealDocument(name string, stored []byte) ([]byte, error) {
	if strings.HasPrefix(name, skillPrefix) {
		return stored, nil
	}
	return k.open(documentBody, stored, name)
}

// openDocument reverses [Sealing.SealDocument], and expands the body. It returns nil for nil, which stands for a body
// that the query has omitted.
func (k *Sealing) openDocument(name string, stored []byte) ([]byte, error) {
	if k == nil || stored == nil || strings.HasPrefix(name, skillPrefix) {
		return journalformat.ExpandDocument(name, stored), nil
	}
	body, err := k.open(documentBody, stored, name)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(name, keyedMark) {
		return journalformat.ExpandDocument(name, body), nil
	}
	// A user's file may itself be compressed, so the expanded body counts only if it matches the name.
	if expanded := journalformat.Expand(body); len(expanded) != len(body) {
		sum := sha256.Sum256(expanded)
		if k.DocumentName(hex.EncodeToString(sum[:])) == name {
			return expanded, nil
		}
	}
	return body, nil
}

// documentSize returns the size of a document that is not compressed, given its name and its stored size.
func (k *Sealing) documentSize(name string, stored int) int {
	if k == nil || !strings.Contains(name, keyedMark) {
		return stored
	}
	return stored - k.overhead
}

// whereDocument returns the WHERE clause that selects the document with a digest, and its arguments. The placeholders
// continue after those of args.
func (k *Sealing) whereDocument(digest string, args ...any) (string, []any) {
	q := &runQuery{args: args}
	if k == nil {
		clause := ` WHERE digest = ` + q.bind(digest)
		return clause, q.args
	}
	clause := ` WHERE digest IN (` + q.bind(k.DocumentName(digest)) + `, ` + q.bind(digest) + `)`
	return clause, q.args
}

// findDocument looks a digest up in documents that are indexed by their stored names.
func (k *Sealing) findDocument(bodies map[string][]byte, digest string) (body []byte, found bool) {
	if body, found = bodies[digest]; found || k == nil || len(bodies) == 0 {
		return body, found
	}
	body, found = bodies[k.DocumentName(digest)]
	return body, found
}
