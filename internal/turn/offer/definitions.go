package offer

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Definitions returns the description and input schema of each callable tool, including
// deferred tools, by public name.
func (o *Offer) Definitions() map[string]model.Tool {
	definitions := map[string]model.Tool{}
	add := func(tool Tool) {
		definitions[tool.Public] = model.Tool{Name: tool.Public, Description: tool.Description, InputSchema: tool.ShownSchema()}
	}
	for _, tool := range o.callable() {
		add(tool)
	}
	if o.code != nil {
		add(runCode)
	}
	return definitions
}

// documentCache holds the encoded forms of an offer's tool definitions: the documents that the journal stores, and the
// list that the model receives. Many turns and Runs share an offer, so they are encoded and hashed only once. A
// document's digest depends on the tenant, so the documents are encoded again if another tenant requests them.
type documentCache struct {
	mu     sync.Mutex
	tenant string
	// servers holds the encoded tool definitions of each server, in the Spec's order.
	servers []journal.Document
	turns   map[variant]journal.TurnStarted
	// forModel holds the result of [Offer.ForModel] for each variant of the offer.
	forModel map[variant][]model.Tool
}

// ForModel returns Shown as a model receives it: each server's tools are sorted by name, and their schemas have no white
// space. The result must not be modified.
func (o *Offer) ForModel() []model.Tool {
	cache := o.documents
	key := variant{o.code != nil, o.outputs}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.forModel == nil {
		cache.forModel = map[variant][]model.Tool{}
	}
	if cache.forModel[key] == nil {
		cache.forModel[key] = tooldefs.Stable(o.Shown, o.Recorded)
	}
	return cache.forModel[key]
}

// WithSpellingsOf returns an offer that keeps the JSON text of the schemas that the conversation's previous turn used,
// so that the provider's prompt cache stays valid. earlier holds that turn's tool definitions; see
// [journal.State.ToolDefinitions].
//
// If a server or the client now lists an equal schema with its keys in another order, the result shows and records the
// earlier text. Calls are still routed and checked with the current text. WithSpellingsOf returns o if no schema
// differs in that way. Any other result must not be used for another conversation.
func (o *Offer) WithSpellingsOf(earlier []journal.Document) *Offer {
	spellings := tooldefs.ReadSpellings(earlier)
	positions := map[string]int{}
	for i, server := range o.Servers {
		positions[server.Name] = i + 1 // the first document has the tools of no server
	}
	with := *o
	with.Shown = slices.Clone(o.Shown)
	with.documents = &documentCache{}
	changed := false
	for i, tool := range o.Recorded {
		if tool.Server == "" && !strings.HasPrefix(tool.Name, journal.ClientToolPrefix) {
			continue // the order of the process's own schemas changes only if their author changes it
		}
		current := o.Shown[i].InputSchema
		if schema := spellings.Of(positions[tool.Server], cmp.Or(tool.Tool, tool.Name), current); !bytes.Equal(schema, current) {
			with.Shown[i].InputSchema = schema
			changed = true
		}
	}
	if !changed {
		return o
	}
	return &with
}

// variant identifies the built-in tools that were added to a resolved offer: run_code and read_tool_output. Offers
// that differ only in those share one documentCache, which has an entry for each variant.
type variant struct{ programs, outputs bool }

// TurnStarted returns the journal entry that starts the given turn with this offer. It lists the tools and servers, and
// includes the tool definitions as documents to store for tenant. Those are cached, so further calls for the same
// tenant do not encode and hash them again.
func (o *Offer) TurnStarted(tenant string, turn int) journal.TurnStarted {
	cache := o.documents
	key := variant{o.code != nil, o.outputs}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.turns == nil || cache.tenant != tenant {
		cache.tenant = tenant
		cache.servers = o.serverDocuments(tenant)
		cache.turns = map[variant]journal.TurnStarted{}
	}
	started, found := cache.turns[key]
	if !found {
		started = journal.TurnStarted{Tools: o.Recorded, Servers: o.Servers}
		started.Documents = append([]journal.Document{o.otherTools().Document(tenant)}, cache.servers...)
		for _, document := range started.Documents {
			started.Definitions = append(started.Definitions, document.Digest)
		}
		cache.turns[key] = started
	}
	started.Turn = turn
	return started
}

// serverDocuments returns one document for each server, in the Spec's order, for the journal to store. It holds the
// server's description and the definitions of its callable tools, including deferred ones.
func (o *Offer) serverDocuments(tenant string) []journal.Document {
	shown := make(map[string]json.RawMessage, len(o.Shown))
	for _, tool := range o.Shown {
		shown[tool.Name] = tool.InputSchema
	}
	tools := map[string][]tooldefs.Tool{}
	for _, tool := range o.callable() {
		schema, found := shown[tool.Public] // it may have an earlier turn's spelling
		if !found {
			schema = tool.ShownSchema()
		}
		tools[tool.Server] = append(tools[tool.Server], tooldefs.Tool{
			Name:        tool.Name,
			Class:       string(tool.Class),
			Idempotent:  tool.Idempotent,
			Description: tool.Description,
			InputSchema: schema,
			FullSchema:  tool.fullSchema(),
		})
	}
	documents := make([]journal.Document, len(o.servers))
	for i, server := range o.servers {
		about := shorten(cmp.Or(server.Description, server.Snapshot.GetInstructions()), maxDescriptionChars)
		documents[i] = tooldefs.Set{Description: about, Tools: tools[server.Alias], AsWritten: true}.Document(tenant)
	}
	return documents
}

// otherTools returns the shown tools that belong to no server.
func (o *Offer) otherTools() tooldefs.Set {
	set := tooldefs.Set{Description: o.Lines, AsWritten: true, Wording: tooldefs.Wording}
	for i, tool := range o.Shown {
		if recorded := o.Recorded[i]; recorded.Server == "" {
			defined, _ := o.table.Lookup(tool.Name)
			set.Tools = append(set.Tools, tooldefs.Tool{
				Name:        tool.Name,
				Class:       recorded.Class,
				Description: tool.Description,
				InputSchema: tool.InputSchema,
				FullSchema:  defined.fullSchema(),
			})
		}
	}
	return set
}
