package deployment

import (
	"context"
	"fmt"
	"net"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/etcd"
	"github.com/psych-systems/psych-go/cluster/membership/postgres"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// Members lists the nodes that hold a lease.
func (d *Deployment) Members(ctx context.Context) ([]membership.Member, error) {
	leases, err := d.openLeases(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = leases.Close() }()
	return leases.Members(ctx)
}

const queryTimeout = 5 * time.Second

// NodeStatus queries a node, and reports it as unreachable if that fails.
func (d *Deployment) NodeStatus(ctx context.Context, member membership.Member) control.Member {
	node, err := d.queryNode(ctx, member)
	if err != nil {
		return control.Member{
			Name:    member.Node,
			ID:      member.ID,
			Release: release.Of(member.ID),
			Address: member.Address,
			State:   control.StateUnreachable,
			Why:     err.Error(),
			Epoch:   member.Epoch,
			Joined:  member.Joined,
		}
	}
	return node
}

func (d *Deployment) queryNode(ctx context.Context, member membership.Member) (control.Member, error) {
	client, err := d.Dial(member)
	if err != nil {
		return control.Member{}, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	answer, err := client.Cluster(ctx)
	if err != nil {
		return control.Member{}, err
	}
	for _, node := range answer.Nodes {
		if node.ID == member.ID {
			return node, nil
		}
	}
	return control.Member{}, &control.NotANode{Address: member.Control, Reason: "its member list lacks node " + member.Node + ", which advertises this address"}
}

// Dial returns a client for a node's control endpoint.
func (d *Deployment) Dial(member membership.Member) (*control.Client, error) {
	if member.Control == "" {
		return nil, failure.New(failure.KindInternal, fmt.Sprintf("node %s has no control endpoint; set cluster.control or pass serve --control", member.Node), nil)
	}
	return control.Dial(member.Control, filesOf(*d.Config.Cluster))
}

func (d *Deployment) openLeases(ctx context.Context) (membership.Leases, error) {
	if settings := d.Config.Cluster.Etcd; settings != nil {
		return etcd.Open(ctx, etcd.Options{Endpoints: settings.Endpoints, Prefix: settings.Prefix})
	}
	return postgres.Open(ctx, d.Config.Store.URL)
}

func clusterOptions(c config.Cluster, leases membership.Leases) *psych.Cluster {
	control := c.Control
	if control != "" {
		host, _, _ := net.SplitHostPort(c.Advertise)
		control = config.Advertised(control, host)
	}
	return &psych.Cluster{
		Join:      node.Join,
		Node:      c.Node,
		Listen:    c.Listen,
		Advertise: c.Advertise,
		Control:   control,
		Lease:     c.Lease,
		Leases:    leases,
		TLS:       filesOf(c),
	}
}

func filesOf(c config.Cluster) mutualtls.Files {
	return mutualtls.Files{CA: c.TLS.CA, Certificate: c.TLS.Certificate, Key: c.TLS.Key}
}
