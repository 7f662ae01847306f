package service

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/preflight"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/spec"
)

// Open starts everything but the execution of Runs, which needs Runtime.Serve. ctx limits only the start.
func Open(ctx context.Context, d *deployment.Deployment, options Options) (*Service, error) {
	s := &Service{deployed: d, options: options}
	s.lifetime, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	if err := s.open(ctx); err != nil {
		s.release()
		return nil, err
	}
	return s, nil
}

func (s *Service) open(ctx context.Context) error {
	s.warnAboutConfig()
	if err := s.startRuntime(ctx); err != nil {
		return err
	}
	if err := s.publishSpecs(); err != nil {
		return err
	}
	if err := s.openHTTP(ctx); err != nil {
		return err
	}
	s.background.Go(func() { s.warnAboutKeys(s.lifetime) })
	return nil
}

func (s *Service) warnAboutConfig() {
	configured := s.deployed.Config
	s.options.Warn(preflight.StorageWarnings(configured))
	s.options.Warn(preflight.LauncherWarnings(configured))
	s.options.Warn(preflight.RoleWarnings(configured))
}

// NodeOf returns a node's settings with the default name and advertised address, if it lacks them.
func NodeOf(node config.Cluster) (config.Cluster, error) {
	if node.Node == "" {
		name, err := os.Hostname()
		if err != nil {
			return node, fmt.Errorf("cannot determine the host name; set cluster.node: %w", err)
		}
		node.Node = name
	}
	node.Advertise = cmp.Or(node.Advertise, config.Advertised(node.Listen, node.Node))
	return node, nil
}

// startRuntime opens the stores, and joins the cluster if there is one.
func (s *Service) startRuntime(ctx context.Context) (err error) {
	d := s.deployed
	start := s.options.Start
	start.Serves = true
	start.DrainTime = d.Config.Serve.Drain
	if start.Node == nil && d.Config.Cluster != nil {
		node, err := NodeOf(*d.Config.Cluster)
		if err != nil {
			return err
		}
		start.Node = &node
	}
	var joining deployment.Joining
	if start.Node != nil && start.Node.Control != "" {
		endpoint, err := joining.Listen(s.lifetime, *start.Node, start.Logger)
		if err != nil {
			return err
		}
		s.closers = append(s.closers, endpoint.Close)
	}
	if start.Telemetry, err = d.Telemetry(start.Logger); err != nil {
		return err
	}
	if s.Runtime, err = d.StartWithModels(ctx, start, (*deployment.Deployment).DurableRecords); err != nil {
		return err
	}
	s.closers = append(s.closers, s.Runtime.Shutdown)
	s.options.Warn(d.ReserveSpace())
	s.options.Warn(s.Runtime.UpgradeWarnings(ctx))
	s.options.Warn(preflight.GroupWarnings(d.Config, s.Runtime.Engine.Registry))
	joining.Joined(s.Runtime)
	return nil
}

func (s *Service) publishSpecs() (err error) {
	var published []spec.Version
	s.Specs, err = s.deployed.LoadSpecs(func(version spec.Version) error {
		published = append(published, version)
		s.options.Warn(version.Warnings())
		return s.Runtime.Register(version)
	})
	if err != nil {
		return err
	}
	s.Specs.OfferTo(s.Runtime)
	s.options.Warn(preflight.RuleWarnings(s.deployed.Config, published))
	if names := s.Specs.Names(); len(names) > 0 {
		s.options.Note("publishing %s: %s", units.Plural(len(names), "Spec"), strings.Join(names, ", "))
	}
	return nil
}

func (s *Service) openHTTP(ctx context.Context) (err error) {
	if s.deployed.Config.HTTP == nil {
		return nil
	}
	if s.options.NoListener {
		s.HTTP, err = s.deployed.Handler(s.Runtime, s.Specs)
	} else {
		s.HTTP, err = s.deployed.Listen(ctx, s.Runtime, s.Specs)
	}
	if err != nil {
		return err
	}
	s.closers = append(s.closers, func() { s.HTTP.Close(ctx) })
	if !s.options.NoListener {
		s.options.Note("the HTTP interface is at %s", s.HTTP.Address())
	}
	return nil
}
