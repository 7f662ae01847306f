package journal

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/model"
)

// Stored is the storage form of a record. Content that many records share is in separate
// documents.
type Stored struct {
	Type Type
	// At is the record's time, in nanoseconds of Unix time.
	At   int64
	Body []byte
	// Documents are the documents that Body references by digest, directly or through one another.
	// A store keeps one copy of each.
	Documents []Document
}

// Document is content that is identified by its SHA-256 in hexadecimal. The digest of an image or file also
// covers its tenant, so that tenants never share one.
type Document struct {
	Digest string
	Body   []byte
	// References lists the digests of the documents that Body references.
	References []string
}

func documentOf(body []byte) Document {
	sum := sha256.Sum256(body)
	return Document{Digest: hex.EncodeToString(sum[:]), Body: body}
}

// documentsNamed returns documents that have only a digest.
func documentsNamed(digests []string) (documents []Document) {
	for _, digest := range digests {
		documents = append(documents, Document{Digest: digest})
	}
	return documents
}

func digestsOf(documents []Document) (digests []string) {
	for _, document := range documents {
		digests = append(digests, document.Digest)
	}
	return digests
}

// storedStart is the stored form of a [RunStarted].
type storedStart struct {
	RunStarted

	// History is the digest of a format 1 history. It is no longer written.
	History string `json:"history,omitempty"`
	// Order is [RunStarted.OutputOrder]. It cannot be in the Spec's document, which all Runs of a Version share.
	Order string `json:"output_order,omitempty"`
	storedHistory
}

// newStoredStart returns the stored form of entry, without the references to its history and files.
func newStoredStart(entry RunStarted) storedStart {
	start := storedStart{RunStarted: entry, Order: entry.OutputOrder}
	start.ToolDigests = digestsOf(entry.ToolDefinitions)
	return start
}

// storedJoin is the stored form of a [HistoryJoined].
type storedJoin struct {
	HistoryJoined
	storedHistory
}

// storedTurn is the stored form of a [TurnStarted].
type storedTurn struct {
	Turn int `json:"turn"`
	// Offer is the digest of the document that lists the turn's tools and servers.
	Offer          string            `json:"offer"`
	Memory         *MemoryShown      `json:"memory,omitempty"`
	Notes          map[string]string `json:"notes,omitempty"`
	WrapUp         string            `json:"wrap_up,omitempty"`
	WarningDetails []model.Warning   `json:"warning_details,omitempty"`
}

// offered is the document that lists a turn's tools and servers.
type offered struct {
	Tools   []OfferedTool   `json:"tools"`
	Servers []OfferedServer `json:"servers"`
	// Definitions is here and not in the record, so that readers of older formats, which ignore it, can still
	// read the Run.
	Definitions []string `json:"definitions,omitempty"`
}

// Encoder encodes records for durable stores. It is safe for concurrent use, and the zero value is ready to
// use.
type Encoder struct {
	mu sync.Mutex
	// offers caches the encoded lists of tools and servers by the addresses of their slices. A Run whose tools
	// do not change passes the same slices in each turn.
	offers map[offerKey]Document
}

// offerKey identifies the slices of a [TurnStarted]. Its pointers keep them alive, so their addresses are not reused.
type offerKey struct {
	tools       *OfferedTool
	servers     *OfferedServer
	definitions *string
	nTools      int
	nServer     int
}

// maxCachedOffers limits the size of an [Encoder]'s cache.
const maxCachedOffers = 1024

// Encode returns the stored form of a record.
func (e *Encoder) Encode(record Record) (Stored, error) {
	if record.Entry == nil {
		return Stored{}, fmt.Errorf("record %d of run %s has no entry", record.Seq, record.RunID)
	}
	stored := Stored{Type: record.Entry.Type(), At: record.At.UnixNano()}
	var body any = record.Entry
	switch entry := record.Entry.(type) {
	case RunStarted:
		if len(entry.Definition) > 0 {
			stored.Documents = []Document{{Digest: entry.Version, Body: entry.Definition}}
		}
		if len(entry.Attachments) > 0 {
			entry.Attachments = storeParts(entry.Attachments, &stored.Documents)
		}
		start := newStoredStart(entry)
		start.FileList = storeFileList(entry.Files, &stored.Documents)
		if err := start.store(entry.History, &stored.Documents); err != nil {
			return Stored{}, err
		}
		body = start
	case HistoryJoined:
		join := storedJoin{HistoryJoined: entry}
		join.ToolDigests = digestsOf(entry.ToolDefinitions)
		join.FileList = storeFileList(entry.Files, &stored.Documents)
		if err := join.store(entry.History, &stored.Documents); err != nil {
			return Stored{}, err
		}
		body = join
	case MessageReceived:
		entry.Attachments = storeParts(entry.Attachments, &stored.Documents)
		body = entry
	case ModelCallFinished:
		if len(entry.Parts) > 0 {
			entry.Parts = storeParts(entry.Parts, &stored.Documents)
			body = entry
		}
	case ToolCallFinished:
		var err error
		stored.Body, err = storeResult(entry, &stored.Documents)
		return stored, err
	case TurnStarted:
		document, err := e.offer(entry)
		if err != nil {
			return Stored{}, err
		}
		stored.Documents = append(slices.Clip(entry.Documents), document)
		body = storedTurn{
			Turn:           entry.Turn,
			Offer:          document.Digest,
			Memory:         entry.Memory,
			Notes:          entry.Notes,
			WrapUp:         entry.WrapUp,
			WarningDetails: entry.WarningDetails,
		}
	}
	var err error
	stored.Body, err = json.Marshal(body)
	return stored, err
}

func (e *Encoder) offer(entry TurnStarted) (Document, error) {
	key := offerKey{nTools: len(entry.Tools), nServer: len(entry.Servers)}
	if len(entry.Tools) > 0 {
		key.tools = &entry.Tools[0]
	}
	if len(entry.Servers) > 0 {
		key.servers = &entry.Servers[0]
	}
	if len(entry.Definitions) > 0 {
		key.definitions = &entry.Definitions[0]
	}
	cached := key.definitions != nil || (key.tools != nil && key.servers != nil)
	e.mu.Lock()
	defer e.mu.Unlock()
	if known, found := e.offers[key]; found && cached {
		return known, nil
	}
	body, err := json.Marshal(offered{Tools: entry.Tools, Servers: entry.Servers, Definitions: entry.Definitions})
	if err != nil {
		return Document{}, err
	}
	document := documentOf(body)
	document.References = entry.Definitions
	if cached {
		if e.offers == nil || len(e.offers) >= maxCachedOffers {
			e.offers = map[offerKey]Document{}
		}
		e.offers[key] = document
	}
	return document, nil
}
