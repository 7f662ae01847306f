package client

import (
	"encoding/json"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// toolCacheBytes is the approximate size limit of a client's tool cache.
const toolCacheBytes = 16 << 20

// EncodedTool is a tool definition in the format of an API. Requests share it, so it must not
// be modified.
type EncodedTool struct {
	JSON json.RawMessage
	// Compact is JSON as encoding/json formats it.
	Compact []byte
}

func (t EncodedTool) size() int { return len(t.JSON) + len(t.Compact) + entryBytes }

// toolCacheKey includes the Scope, so that response times reveal nothing about another user's
// tools. It includes the whole definition, so an entry is never stale.
type toolCacheKey struct {
	api *API
	// tool is the digest of the tenant and the definition.
	tool      key
	principal string
	// simple selects the simplified schema.
	simple bool
}

// toolCache holds encoded tools.
type toolCache struct {
	sizedCache[toolCacheKey, EncodedTool]
}

func (c *toolCache) encode(k toolCacheKey, tool model.Tool) (EncodedTool, error) {
	if cached, ok := c.get(k); ok {
		return cached, nil
	}
	if k.simple {
		tool.InputSchema = provider.SimplifySchema(tool.InputSchema)
	}
	data, err := k.api.EncodeTool(tool).MarshalJSON()
	if err != nil {
		return EncodedTool{}, err
	}
	encoded := EncodedTool{JSON: data}
	encoded.Compact, _ = json.Marshal(encoded.JSON) // MarshalJSON has validated the schema
	c.put(k, encoded)
	return encoded, nil
}

func (c *toolCache) put(k toolCacheKey, tool EncodedTool) { c.store(k, tool, toolCacheBytes) }
