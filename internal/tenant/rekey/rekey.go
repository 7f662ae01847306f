// Package rekey counts stored secrets and token records by the key that they need, and encrypts them with the current one.
package rekey

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/seal"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
)

const (
	pageSize = 100
	// maxNamed limits [Counts.FirstMissing].
	maxNamed = 10
)

// TokenStore is what both SQL token stores provide.
type TokenStore interface {
	tokenstore.Store
	Rewrite(ctx context.Context, key tokenstore.Key, record tokenstore.Record) error
}

// Stores holds the encrypted data of a deployment. Other processes may use it concurrently.
type Stores struct {
	Journal storeext.Features
	// Tokens is a SQL token store without [tokenstore.Seal], or nil.
	Tokens TokenStore
	// Keys starts with the current key. It may be empty.
	Keys []secret.Text
	// Progress, if set, is called for each value that is read.
	Progress func()
}

// Counts divides values by the key that decrypts them: the current one, a former one, or none.
type Counts struct {
	Current, Former, Missing int
	// FirstMissing describes the places of the first values that no key decrypts.
	FirstMissing []string
}

// value is one encrypted value.
type value struct {
	// place describes the value to an operator.
	place    string
	sealed   []byte
	location []string
	keys     []seal.Key
	// replace stores another encryption of the value, unless the value has changed.
	replace func(sealed []byte) error
}

// open returns the plaintext and the index of its key, which is -1 if no key fits.
func (v value) open() (plain []byte, index int) {
	for i, key := range v.keys {
		if plain, ok := key.Open(v.sealed, v.location...); ok {
			return plain, i
		}
	}
	return nil, -1
}

// Count reads all values and changes none.
func (s Stores) Count(ctx context.Context) (counts Counts, _ error) {
	err := s.each(ctx, nil, func(v value) error {
		switch _, index := v.open(); {
		case index == 0:
			counts.Current++
		case index > 0:
			counts.Former++
		default:
			counts.Missing++
			if len(counts.FirstMissing) < maxNamed {
				counts.FirstMissing = append(counts.FirstMissing, v.place)
			}
		}
		return nil
	})
	return counts, err
}

// Rewrite encrypts the values that need a former key with the current one, and returns their number. It leaves those
// that it cannot decrypt unchanged. Grants keep their versions and secrets their identities, so no connection is reopened.
func (s Stores) Rewrite(ctx context.Context, logger *zap.Logger) (rewritten int, _ error) {
	replica, err := registry.Load(ctx, s.Journal, func([]journal.Resource, bool) error { return nil }, logger)
	if err != nil {
		return 0, err
	}
	err = s.each(ctx, replica, func(v value) error {
		plain, index := v.open()
		if index <= 0 {
			return nil
		}
		rewritten++
		return v.replace(v.keys[0].Seal(plain, v.location...))
	})
	return rewritten, err
}

// each visits all values. Their replace functions need the replica.
func (s Stores) each(ctx context.Context, replica *registry.Registry, use func(value) error) error {
	visit := func(v value) error {
		if s.Progress != nil {
			s.Progress()
		}
		return use(v)
	}
	if err := s.eachSecret(ctx, replica, visit); err != nil || s.Tokens == nil {
		return err
	}
	keys, err := seal.DeriveAll(s.Keys, seal.TokenRecords)
	if err != nil {
		return err
	}
	return tokenstore.Scan(ctx, s.Tokens, func(key tokenstore.Key, record tokenstore.Record) error {
		// The record's URL is encrypted too.
		place := fmt.Sprintf("the token record %q of %q", key.Name, key.Tenant+"/"+key.Principal)
		return visit(value{place, record.Value, []string{key.Tenant, key.Principal, key.URL, key.Name}, keys, func(sealed []byte) error {
			return s.Tokens.Rewrite(ctx, key, tokenstore.Record{Value: sealed, Version: record.Version})
		}})
	})
}

func (s Stores) eachSecret(ctx context.Context, replica *registry.Registry, visit func(value) error) error {
	keys, err := seal.DeriveAll(s.Keys, seal.StoredSecrets)
	if err != nil {
		return err
	}
	for after := int64(0); ; {
		page, err := s.Journal.Admin.ResourceChanges(ctx, after, pageSize)
		if len(page) == 0 || err != nil {
			return err
		}
		for _, resource := range page {
			after = resource.Revision
			if resource.Kind != registry.KindSecret || len(resource.Data) == 0 {
				continue
			}
			entry := registry.Decode(resource)
			replace := func(sealed []byte) error { return replaceSecret(ctx, replica, entry, sealed) }
			place := fmt.Sprintf("the secret %q of %q", entry.Name, entry.Tenant+"/"+entry.Principal)
			if err := visit(value{place, entry.Secret.Sealed, registry.SecretLocation(entry.ResourceKey, entry.Secret.ByTenant), keys, replace}); err != nil {
				return err
			}
		}
	}
}

var errChanged = errors.New("the secret has changed")

func replaceSecret(ctx context.Context, replica *registry.Registry, entry *registry.Entry, sealed []byte) error {
	audit := journal.AuditRecord{
		Actor:  registry.Process,
		Action: "secret.rekey",
		Tenant: entry.Tenant,
		Target: entry.Name,
		Detail: "principal " + entry.Principal,
	}
	_, err := replica.Write(ctx, &audit, func() ([]journal.Resource, error) {
		if current := replica.Get(entry.ResourceKey); current == nil || current.Revision != entry.Revision {
			return nil, errChanged
		}
		stored := *entry.Secret
		stored.Sealed = sealed
		data, err := json.Marshal(stored)
		return []journal.Resource{{ResourceKey: entry.ResourceKey, Data: data}}, err
	})
	if errors.Is(err, errChanged) { // eachSecret reaches the new revision later
		return nil
	}
	return err
}
