package deployment

import (
	"context"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// Joining serves a node's control endpoint while the node joins its cluster. Joining may have to wait until
// the lease of the node's previous instance expires. The zero value has not joined.
type Joining struct {
	name    string
	runtime atomic.Pointer[Runtime]
}

var _ control.Node = (*Joining)(nil)

// Listen opens the control endpoint. Call it before joining, so that a bad address fails
// before peers see the node.
func (j *Joining) Listen(ctx context.Context, node config.Cluster, logger *zap.Logger) (*control.Server, error) {
	j.name = node.Node
	return control.Serve(ctx, control.Options{Listen: node.Control, TLS: filesOf(node), Node: j, Logger: logger})
}

// Joined forwards all further requests to the runtime.
func (j *Joining) Joined(runtime *Runtime) { j.runtime.Store(runtime) }

const notJoinedMessage = "this node has not joined its cluster yet"

// Ready implements [control.Node].
func (j *Joining) Ready() control.Readiness {
	if runtime := j.runtime.Load(); runtime != nil {
		return runtime.Ready()
	}
	return control.Readiness{Node: j.name, Why: notJoinedMessage}
}

// Cluster implements [control.Node].
func (j *Joining) Cluster(ctx context.Context) (control.Cluster, error) {
	if runtime := j.runtime.Load(); runtime != nil {
		return runtime.Cluster(ctx)
	}
	return control.Cluster{}, notJoinedError()
}

// Drain implements [control.Node].
func (j *Joining) Drain(ctx context.Context) error {
	if runtime := j.runtime.Load(); runtime != nil {
		return runtime.Drain(ctx)
	}
	return notJoinedError()
}

// ReloadFailed counts a failed reload of the control endpoint's certificate; see [control.Options.Node].
func (j *Joining) ReloadFailed(err error) {
	if runtime := j.runtime.Load(); runtime != nil {
		runtime.Engine.Warnings.Report(warning.ReloadFailed, zap.Error(err))
	}
}

func notJoinedError() error { return failure.New(failure.KindInternal, notJoinedMessage, nil) }
