package sqljournal

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/journal"
)

// In an encrypted store, the columns path and version of memory_files hold keyed digests. The real values are sealed
// in the column labels, as a memoryHeader.
type memoryHeader struct {
	Path    []byte          `json:"path"`
	Version string          `json:"version"`
	Labels  []journal.Label `json:"labels"`
}

func (k *Sealing) memoryPath(key journal.MemoryKey) string {
	return k.keyed("memory path", key.Scope.Tenant, key.Scope.Principal, key.Name, key.Path)
}

func (k *Sealing) memoryVersion(storedPath, version string) string {
	return k.keyed("memory version", storedPath, version)
}

// memoryRow identifies a row of memory_files for [Sealing.seal]. The file must have its stored path and version.
func memoryRow(stored journal.MemoryFile) []string {
	return []string{stored.Scope.Tenant, stored.Scope.Principal, stored.Name, stored.Path, stored.Version}
}

// sealMemoryFile returns a file with the values that are stored, and the value of its column labels.
func (k *Sealing) sealMemoryFile(file journal.MemoryFile) (stored journal.MemoryFile, labels []byte) {
	if k == nil {
		labels, _ = json.Marshal(file.Labels) // strings always encode
		return file, labels
	}
	header, _ := json.Marshal(memoryHeader{[]byte(file.Path), file.Version, file.Labels}) // strings always encode
	stored = file
	stored.Path = k.memoryPath(file.MemoryKey)
	stored.Version = k.memoryVersion(stored.Path, file.Version)
	stored.Content = k.seal(memoryContent, file.Content, memoryRow(stored)...)
	return stored, k.seal(memoryLabels, header, memoryRow(stored)...)
}

// openMemoryFile reverses [Sealing.sealMemoryFile]. The content is nil if the query has omitted it.
func (k *Sealing) openMemoryFile(file journal.MemoryFile, labels []byte) (journal.MemoryFile, error) {
	row := memoryRow(file)
	opened, err := k.open(memoryLabels, labels, row...)
	if err != nil {
		return journal.MemoryFile{}, err
	}
	if k == nil || !k.isSealed(memoryLabels, labels) {
		err = json.Unmarshal(opened, &file.Labels)
		return file, err
	}
	var header memoryHeader
	if err := json.Unmarshal(opened, &header); err != nil {
		return journal.MemoryFile{}, err
	}
	file.Path = string(header.Path)
	file.Version = header.Version
	file.Labels = header.Labels
	if file.Content != nil {
		file.Content, err = k.open(memoryContent, file.Content, row...)
	}
	return file, err
}

// ofMemoryFile returns the FROM and WHERE clauses that select a file, and their arguments. If version is not "", they
// select only that version. During a conversion they match the plain form and the sealed one, so a statement finds the
// file even if it is converted at that moment.
func (k *Sealing) ofMemoryFile(key journal.MemoryKey, version string) (string, []any) {
	const ofMemory = ` FROM psych_journal.memory_files WHERE tenant = $1 AND principal = $2 AND name = $3`
	path, storedVersion := key.Path, version
	if k != nil {
		path = k.memoryPath(key)
		storedVersion = k.memoryVersion(path, version)
	}
	args := []any{key.Scope.Tenant, key.Scope.Principal, key.Name, path}
	switch converting := k.isConverting(); {
	case converting && version != "":
		return ofMemory + ` AND path IN ($4, $5) AND version IN ($6, $7)`, append(args, key.Path, storedVersion, version)
	case converting:
		return ofMemory + ` AND path IN ($4, $5)`, append(args, key.Path)
	case version != "":
		return ofMemory + ` AND path = $4 AND version = $5`, append(args, storedVersion)
	default:
		return ofMemory + ` AND path = $4`, args
	}
}

// listSealedMemory is [Store.MemoryFiles] for an encrypted store. SQL can neither filter nor sort its paths, so this reads
// all files of one principal at a time, of which there are at most [memories.MaxFiles].
func (s *Store) listSealedMemory(ctx context.Context, query journal.MemoryQuery) (page []journal.MemoryFile, _ error) {
	const ofPrincipal = ` FROM psych_journal.memory_files WHERE tenant = $1 AND ($2 = '' OR name = $2) AND principal `
	after := query.After
	after.Scope.Tenant = query.Scope.Tenant
	principal := query.Scope.Principal
	selected := `= $3`
	if query.WholeTenant {
		principal = max(principal, after.Scope.Principal)
		selected = `= (SELECT min(principal)` + ofPrincipal + `>= $3)`
	}
	for len(page) < query.Limit {
		files, err := Select(ctx, s.db, s.scanMemoryFile, s.selectMemoryListing()+ofPrincipal+selected, query.Scope.Tenant, query.Name, principal)
		if err != nil {
			return nil, err
		}
		slices.SortFunc(files, func(a, b journal.MemoryFile) int { return memories.Compare(a.MemoryKey, b.MemoryKey) })
		for _, file := range files {
			if strings.HasPrefix(file.Path, query.Prefix) && memories.Compare(file.MemoryKey, after) > 0 && len(page) < query.Limit {
				page = append(page, file)
			}
		}
		if len(files) == 0 || !query.WholeTenant {
			break
		}
		principal = files[0].Scope.Principal
		selected = `= (SELECT min(principal)` + ofPrincipal + `> $3)`
	}
	return page, nil
}
