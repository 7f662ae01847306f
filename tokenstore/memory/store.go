package memory

import (
	"context"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/tokenstore"
)

// Store is a [tokenstore.Store] in memory.
type Store struct {
	mu sync.Mutex
	// records is nil once the store is closed.
	records map[tokenstore.Key]tokenstore.Record
	// last is the most recently assigned version.
	last uint64
}

var _ tokenstore.Store = (*Store)(nil)

// New returns an empty store.
func New() *Store { return &Store{records: map[tokenstore.Key]tokenstore.Record{}} }

// Load implements [tokenstore.Store].
func (s *Store) Load(ctx context.Context, key tokenstore.Key) (tokenstore.Record, error) {
	if err := key.Check(); err != nil {
		return tokenstore.Record{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(ctx); err != nil {
		return tokenstore.Record{}, err
	}
	record := s.records[key]
	record.Value = slices.Clone(record.Value)
	return record, nil
}

// Swap implements [tokenstore.Store].
func (s *Store) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	if err := tokenstore.Check(key, guards); err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(ctx); err != nil {
		return 0, err
	}
	if actual := s.records[key].Version; actual != have {
		return 0, &tokenstore.Conflict{Key: key, Have: have, Actual: actual}
	}
	if err := s.checkGuards(guards); err != nil {
		return 0, err
	}
	s.last++
	s.records[key] = tokenstore.Record{Value: slices.Clone(value), Version: s.last}
	return s.last, nil
}

// checkGuards returns a conflict for the first guard that fails. The caller holds s.mu.
func (s *Store) checkGuards(guards []tokenstore.Guard) error {
	for _, guard := range guards {
		if actual := s.records[guard.Key].Version; actual != guard.Version {
			return &tokenstore.Conflict{Key: guard.Key, Have: guard.Version, Actual: actual}
		}
	}
	return nil
}

// Delete implements [tokenstore.Store].
func (s *Store) Delete(ctx context.Context, key tokenstore.Key, have uint64, guards ...tokenstore.Guard) error {
	if err := tokenstore.Check(key, guards); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(ctx); err != nil {
		return err
	}
	actual := s.records[key].Version
	if have != 0 && actual != 0 && actual != have {
		return &tokenstore.Conflict{Key: key, Have: have, Actual: actual}
	}
	if err := s.checkGuards(guards); err != nil {
		return err
	}
	delete(s.records, key)
	return nil
}

// List implements [tokenstore.Store].
func (s *Store) List(ctx context.Context, of tokenstore.Owner) ([]tokenstore.Key, error) {
	if of.Tenant == "" {
		return nil, tokenstore.ErrKey
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(ctx); err != nil {
		return nil, err
	}
	var keys []tokenstore.Key
	for key := range s.records {
		matchesPrincipal := of.Principal == "" || key.Principal == of.Principal
		matchesURL := of.URL == "" || key.URL == of.URL
		if key.Tenant == of.Tenant && matchesPrincipal && matchesURL {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// Tenants implements [tokenstore.TenantLister].
func (s *Store) Tenants(ctx context.Context) (tenants []string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(ctx); err != nil {
		return nil, err
	}
	for key := range s.records {
		tenants = append(tenants, key.Tenant)
	}
	slices.Sort(tenants)
	return slices.Compact(tenants), nil
}

// Close implements [tokenstore.Store]. It discards all records.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records = nil
	return nil
}

// checkOpen fails if the store is closed or ctx is done. The caller holds s.mu.
func (s *Store) checkOpen(ctx context.Context) error {
	if s.records == nil {
		return tokenstore.ErrClosed
	}
	return ctx.Err()
}
