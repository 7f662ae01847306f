package journalformat_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestCompressHistory_ChangesOnlyMessages(t *testing.T) {
	long := bodyOf(1000)
	record, err := new(journal.Encoder).Encode(journal.Record{Entry: journal.RunStarted{
		Version:    fmt.Sprintf("%x", sha256.Sum256(long)),
		Definition: long,
		History: []model.Message{
			{Role: model.RoleUser, Text: string(long), Parts: []model.Part{{Type: model.PartFile, Data: bodyOf(2000)}}},
			{Role: model.RoleAssistant, Text: "short"},
			{Role: model.RoleUser, Text: string(long)},
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	documents := slices.Clone(record.Documents)
	new(journalformat.Compressor).CompressHistory(record, documents)
	var compressed []bool
	for i, document := range documents {
		original := record.Documents[i]
		compressed = append(compressed, len(document.Body) < len(original.Body))
		if !bytes.Equal(journalformat.ExpandDocument(original.Digest, document.Body), original.Body) {
			t.Errorf("document %d does not expand to its original", i)
		}
	}
	// The documents are the Spec, the file and the three messages.
	if want := []bool{false, false, true, false, true}; !slices.Equal(compressed, want) {
		t.Errorf("compressed documents: %v, want %v", compressed, want)
	}
}

func TestExpandDocument_KeepsFileThatLooksCompressed(t *testing.T) {
	file := new(journalformat.Compressor).Compress(bodyOf(1000))
	for _, digest := range []string{fmt.Sprintf("%x", sha256.Sum256(file)), fmt.Sprintf("part-%x", sha256.Sum256(bodyOf(1000)))} {
		if got := journalformat.ExpandDocument(digest, file); !bytes.Equal(got, file) {
			t.Errorf("document %s was expanded", digest)
		}
	}
}

func TestExpandDocument_StopsAtTheLimit(t *testing.T) {
	body := bodyOf(journalformat.MaxCompressed + 1)
	stored := zlibOf(t, body)
	if got := journalformat.ExpandDocument(fmt.Sprintf("%x", sha256.Sum256(body)), stored); !bytes.Equal(got, stored) {
		t.Errorf("the document was expanded to %d bytes", len(got))
	}
}
