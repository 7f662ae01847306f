package client

import (
	"encoding/json"
	"sync"

	"github.com/psych-systems/psych-go/model"
)

const (
	// toolCacheBytes is the approximate size limit of a client's tool cache.
	toolCacheBytes = 16 << 20
	// toolEntryBytes is the approximate overhead of an entry.
	toolEntryBytes = 256
)

// EncodedTool is a tool definition in the format of an API. Requests share it, so it must not
// be modified.
type EncodedTool struct {
	JSON json.RawMessage
	// Compact is JSON as encoding/json formats it.
	Compact []byte
}

func (t EncodedTool) size() int { return len(t.JSON) + len(t.Compact) + toolEntryBytes }

// toolCacheKey includes the Scope, so that response times reveal nothing about another user's
// tools. It includes the whole definition, so an entry is never stale.
type toolCacheKey struct {
	api *API
	// tool is the digest of the tenant and the definition.
	tool      key
	principal string
}

// toolCache holds encoded tools. When it is full, it evicts arbitrary entries.
type toolCache struct {
	mu      sync.RWMutex
	entries map[toolCacheKey]EncodedTool
	size    int
}

func (c *toolCache) encode(k toolCacheKey, tool model.Tool) (EncodedTool, error) {
	c.mu.RLock()
	cached, ok := c.entries[k]
	c.mu.RUnlock()
	if ok {
		return cached, nil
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

func (c *toolCache) put(k toolCacheKey, tool EncodedTool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.entries[k]; ok || tool.size() > toolCacheBytes/16 {
		return
	}
	if c.entries == nil {
		c.entries = map[toolCacheKey]EncodedTool{}
	}
	c.size += tool.size()
	for victim, evicted := range c.entries {
		if c.size <= toolCacheBytes {
			break
		}
		c.size -= evicted.size()
		delete(c.entries, victim)
	}
	c.entries[k] = tool
}
