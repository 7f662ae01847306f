package etcd

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/psych-systems/psych-go/cluster/membership"
)

// entry is a decoded member key.
type entry struct {
	member membership.Member
	// lease is the key's lease ID, and revision is the etcd revision of its last modification.
	lease, revision int64
}

// stored is the JSON value of a member key.
type stored struct {
	ID       string `json:"id"`
	Node     string `json:"node"`
	Address  string `json:"address"`
	Control  string `json:"control,omitempty"`
	Draining bool   `json:"draining,omitempty"`
	// JoinedNanos is Unix time in nanoseconds.
	JoinedNanos int64 `json:"joined_ns"`
}

func encode(m membership.Member) (string, error) {
	value, err := json.Marshal(stored{
		ID:          m.ID,
		Node:        m.Node,
		Address:     m.Address,
		Control:     m.Control,
		Draining:    m.Draining,
		JoinedNanos: m.Joined.UnixNano(),
	})
	return string(value), err
}

func decode(kv *mvccpb.KeyValue) (entry, error) {
	var s stored
	if err := json.Unmarshal(kv.Value, &s); err != nil {
		return entry{}, fmt.Errorf("key %.200q has an unrecognized value: %w", kv.Key, err)
	}
	return entry{
		member: membership.Member{
			ID:       s.ID,
			Node:     s.Node,
			Address:  s.Address,
			Control:  s.Control,
			Draining: s.Draining,
			Epoch:    kv.CreateRevision,
			Joined:   time.Unix(0, s.JoinedNanos).UTC(),
		},
		lease:    kv.Lease,
		revision: kv.ModRevision,
	}, nil
}

// memberKeys returns the prefix of all member keys.
func (s *Store) memberKeys() string { return s.prefix + "members/" }

func (s *Store) memberKey(id string) string { return s.memberKeys() + id }

// nameKey returns the key that reserves a node name. Its value is the member's ID.
func (s *Store) nameKey(node string) string { return s.prefix + "names/" + node }

// list returns all members in epoch order.
func (s *Store) list(ctx context.Context) ([]entry, error) {
	got, err := s.client.Get(ctx, s.memberKeys(), clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	if err != nil {
		return nil, err
	}
	entries := make([]entry, len(got.Kvs))
	for i, kv := range got.Kvs {
		if entries[i], err = decode(kv); err != nil {
			return nil, err
		}
	}
	return entries, nil
}

// find returns a member, or nil if it does not exist.
func (s *Store) find(ctx context.Context, id string) (*entry, error) {
	got, err := s.client.Get(ctx, s.memberKey(id))
	if err != nil || len(got.Kvs) == 0 {
		return nil, err
	}
	found, err := decode(got.Kvs[0])
	return &found, err
}

func members(entries []entry) []membership.Member {
	list := make([]membership.Member, len(entries))
	for i, entry := range entries {
		list[i] = entry.member
	}
	return list
}
