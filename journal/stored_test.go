package journal_test

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

// documentMap is an in-memory document store.
type documentMap map[string][]byte

func (s documentMap) read(digest string) ([]byte, error) {
	if body, found := s[digest]; found {
		return body, nil
	}
	return nil, &journal.UnknownDocument{Digest: digest}
}

func TestEncoder_RoundTrip(t *testing.T) {
	records := append(sampleRun()[:8:8], numbered(suspendedRun()...)...)
	started := records[0].Entry.(journal.RunStarted)
	started.Definition = []byte(`{"name":"support"}`)
	records[0].Entry = started
	var encoder journal.Encoder
	documents := documentMap{}
	decoder := journal.Decoder{Document: documents.read}
	for _, record := range records {
		stored, err := encoder.Encode(record)
		if err != nil {
			t.Fatal(err)
		}
		for _, document := range stored.Documents {
			documents[document.Digest] = document.Body
		}
		if record.Seq == 1 && record.Entry.(journal.RunStarted).Definition == nil {
			continue // a start without its Spec cannot be decoded
		}
		back, err := decoder.Decode(record.RunID, record.Seq, stored)
		if err != nil || !reflect.DeepEqual(back, record) {
			t.Errorf("read back\n%#v\nwant\n%#v (%v)", back, record, err)
		}
	}
}

func TestEncoder_StoresUnchangedToolListOnce(t *testing.T) {
	entry := journal.TurnStarted{Turn: 1, Tools: make([]journal.OfferedTool, 200), Servers: []journal.OfferedServer{{Name: "crm"}}}
	for i := range entry.Tools {
		entry.Tools[i].Name = fmt.Sprint("crm__", i)
	}
	var encoder journal.Encoder
	digests := map[string]bool{}
	for turn := range 10 {
		entry.Turn = turn + 1
		stored, err := encoder.Encode(numbered(entry)[0])
		if err != nil || len(stored.Documents) != 1 || len(stored.Body) > 120 {
			t.Fatalf("a turn is stored as %s beside %d documents (%v)", stored.Body, len(stored.Documents), err)
		}
		digests[stored.Documents[0].Digest] = true
	}
	if len(digests) != 1 {
		t.Errorf("one offer has %d digests", len(digests))
	}
}
