package journalformat

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/journal"
)

// maxHistoryBytes limits how much of one record's history is compressed. A process that takes over a long conversation
// sends all of its messages again, although the database has all but the newest. Compressing those would delay the
// commit that all tenants share.
const maxHistoryBytes = 1 << 20

// lastMessage returns the digest of the last message of a record's history, or "" if the record has no history.
func lastMessage(record journal.Stored) string {
	if record.Type != journal.TypeRunStarted && record.Type != journal.TypeHistoryJoined {
		return ""
	}
	return gjson.GetBytes(record.Body, "last_message").Str
}

// CompressHistory replaces the bodies of those documents that are messages of a record's history by their compressed
// form. The documents are those of record.Documents that the store has yet to write, in the same order. Their digests
// do not change.
func (c *Compressor) CompressHistory(record journal.Stored, documents []journal.Document) {
	next := lastMessage(record)
	total := 0
	for i, document := range slices.Backward(documents) {
		if next == "" || total >= maxHistoryBytes {
			return
		}
		if document.Digest != next {
			continue
		}
		next = gjson.GetBytes(document.Body, "previous").Str
		total += len(document.Body)
		documents[i].Body = c.Compress(document.Body)
	}
}

// ExpandDocument reverses [Compressor.CompressHistory] for one document, and returns any other body unchanged.
//
// Unlike a record, a document can hold any bytes, such as a user's file that is itself in the zlib format. So the
// expanded body counts only if the document's digest is its SHA-256.
func ExpandDocument(digest string, body []byte) []byte {
	if len(digest) != hex.EncodedLen(sha256.Size) || !isCompressed(body) {
		return body
	}
	expanded := Expand(body)
	if sum := sha256.Sum256(expanded); hex.EncodeToString(sum[:]) != digest {
		return body
	}
	return expanded
}
