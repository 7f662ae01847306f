package router

import (
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/messages"
)

// toolCache caches the tool lists of other nodes' connections, so that they are not transferred on every turn.
// If the server marks a list as public, all cache entries with that list share one copy. Private lists are
// never shared.
type toolCache struct {
	max, size int
	lists     map[string]*cacheEntry
	public    map[string]*publicList
}

// cacheEntry is the tool list of one session and view.
type cacheEntry struct {
	snapshot *messages.Snapshot
	// public holds the tools if they are shared, and is nil otherwise.
	public *publicList
	// metadataSize is the snapshot's size without tools. size is the entry's cost, including private tools.
	metadataSize, size int
	used               time.Time
}

// publicList is a reference-counted tool list that several keys share.
type publicList struct {
	etag  string
	tools []*messages.Tool
	size  int
	users int
}

// overhead is the estimated fixed cost of an entry, in bytes.
const overhead = 512

func newToolCache(limit int) *toolCache {
	return &toolCache{max: limit, lists: map[string]*cacheEntry{}, public: map[string]*publicList{}}
}

// cacheKey identifies the tool list for a request's connection, session and view.
func cacheKey(request *request) string {
	req, _ := request.message.(*messages.GetCatalogue)
	key := req.GetTarget().GetKey()
	return scopePrefix(key.GetTenant(), key.GetPrincipal()) + request.digest + "/" + req.GetTarget().GetSession() + "/" + req.GetView().Digest()
}

// scopePrefix returns how the keys of a Scope start. A Scope has no control characters. The prefix of a tenant without
// a principal also matches the keys of its principals.
func scopePrefix(tenant, principal string) string {
	if principal == "" {
		return tenant + "\x00"
	}
	return tenant + "\x00" + principal + "\x00"
}

// dropScope removes the lists of a principal, or of a whole tenant if principal is empty.
func (k *toolCache) dropScope(tenant, principal string) {
	prefix := scopePrefix(tenant, principal)
	for name := range k.lists {
		if strings.HasPrefix(name, prefix) {
			k.drop(name)
		}
	}
}

// etag returns the ETag of a cached list, or "".
func (k *toolCache) etag(name string) string {
	if list, known := k.lists[name]; known {
		return list.snapshot.GetEtag()
	}
	return ""
}

// update caches the tool list in a node's response. If the node omitted the tools because they are unchanged,
// update fills them in from the cache. complete is false if the response is empty or the omitted tools are no
// longer cached.
func (k *toolCache) update(name string, from *messages.Answered, now time.Time) (catalogue *messages.Catalogue, complete bool) {
	catalogue = from.GetCatalogue()
	snapshot := catalogue.GetSnapshot()
	if snapshot == nil {
		return catalogue, catalogue != nil
	}
	if from.GetUnchanged() {
		list, known := k.lists[name]
		if !known || list.snapshot.GetEtag() != snapshot.GetEtag() {
			return nil, false
		}
		bare := proto.Size(snapshot)
		k.grow(list, bare-list.metadataSize)
		snapshot.Tools = list.snapshot.GetTools()
		list.snapshot = snapshot
		list.metadataSize = bare
		list.used = now
		k.trim()
		return catalogue, true
	}
	k.drop(name)
	k.put(name, snapshot, now)
	return catalogue, true
}

// publicScope is the cache scope of a list that is the same for all users.
const publicScope = "public"

func (k *toolCache) put(name string, snapshot *messages.Snapshot, now time.Time) {
	tools := proto.Size(&messages.Snapshot{Tools: snapshot.GetTools()})
	list := &cacheEntry{snapshot: snapshot, used: now, metadataSize: proto.Size(snapshot) - tools}
	k.lists[name] = list
	k.grow(list, list.metadataSize+len(name)+overhead)
	if snapshot.GetCacheScope() == publicScope {
		k.share(list, tools)
	} else {
		k.grow(list, tools)
	}
	k.trim()
}

// trim evicts the least recently used lists until the cache is within its limit.
func (k *toolCache) trim() {
	for k.size > k.max {
		k.drop(k.oldest())
	}
}

func (k *toolCache) grow(list *cacheEntry, by int) {
	list.size += by
	k.size += by
}

// share makes an entry use the shared copy of its tools.
func (k *toolCache) share(list *cacheEntry, size int) {
	etag := list.snapshot.GetEtag()
	shared := k.public[etag]
	if shared == nil {
		shared = &publicList{etag: etag, tools: list.snapshot.GetTools(), size: size}
		k.public[etag] = shared
		k.size += size
	}
	shared.users++
	list.public = shared
	list.snapshot.Tools = shared.tools
}

func (k *toolCache) oldest() string {
	found := ""
	for name, list := range k.lists {
		if found == "" || list.used.Before(k.lists[found].used) {
			found = name
		}
	}
	return found
}

func (k *toolCache) drop(name string) {
	list, known := k.lists[name]
	if !known {
		return
	}
	delete(k.lists, name)
	k.size -= list.size
	if shared := list.public; shared != nil {
		shared.users--
		if shared.users == 0 {
			delete(k.public, shared.etag)
			k.size -= shared.size
		}
	}
}
