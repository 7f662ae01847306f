package deployment

import (
	"context"
	"errors"
	"io/fs"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
)

// Admin starts a runtime for administration, which needs no model keys, and returns its client. Unless
// onlyReads is set, it fails beside a process that is too old to share the store.
func (d *Deployment) Admin(ctx context.Context, logger *zap.Logger, onlyReads bool) (*Runtime, admin.Client, error) {
	open := d.DurableRecords
	if d.defersMigration() {
		open = d.SharedRecords
	}
	var records journal.Store
	var err error
	if onlyReads {
		records, err = open(ctx)
	} else {
		records, err = openForWriting(ctx, open)
	}
	if err != nil {
		return nil, admin.Client{}, err
	}
	names := map[string]psych.Model{}
	for name := range d.Config.Models {
		names[name] = psych.UseModel(nil)
	}
	runtime, err := d.Start(ctx, StartOptions{Records: records, Logger: logger, Models: names, onlyReads: onlyReads})
	if err != nil {
		return nil, admin.Client{}, err
	}
	specs, err := d.LoadSpecs(runtime.Register)
	if err != nil {
		runtime.Shutdown()
		return nil, admin.Client{}, err
	}
	specs.OfferTo(runtime)
	return runtime, runtime.Admin().WithSpecs(specs.all()), nil
}

// UseStored makes a runtime use the deployment's stored policies and secrets, even if its Runs stay
// in memory. A diagnostic command continues with a warning if the store cannot be opened. Call
// release after closing the runtime.
func (d *Deployment) UseStored(ctx context.Context, options *Options, diagnostic bool) (release func(), err error) {
	// Only warn about unusable keys. A durable token store reports them when it is opened, and without one
	// only stored secrets need the keys.
	if options.SecretKeys, err = d.tokenKeys(); err != nil && !d.LacksSecretsFile {
		options.Logger.Warn("stored secrets are unavailable", zap.Error(err))
	}
	inMemory := d.file == "" || (d.Config.Store.Kind == config.Memory && !d.Config.Store.Unnamed)
	if inMemory || (options.Store != nil && options.Store.Durable()) {
		return func() {}, nil
	}
	open := d.SharedRecords
	if diagnostic {
		open = d.UnmigratedRecords
	}
	var store journal.Store
	store, err = open(ctx)
	switch {
	case errors.Is(err, fs.ErrNotExist) && d.Config.Store.Kind != config.Postgres, isEmpty(err):
		return func() {}, nil
	case err != nil && diagnostic && ctx.Err() == nil:
		options.Logger.Warn("cannot open the store; stored policies and secrets do not apply", zap.Error(err))
		return func() {}, nil
	case err != nil:
		return nil, err
	}
	options.AdminStore = store
	return func() { _ = store.Close() }, nil
}

// tokenKeys returns the current and former token keys, or nil if none is configured.
func (d *Deployment) tokenKeys() (keys []secret.Text, err error) {
	if d.Config.Secrets.TokenKey == "" {
		return nil, nil
	}
	for _, name := range append([]string{d.Config.Secrets.TokenKey}, d.Config.Secrets.FormerTokenKeys...) {
		key, err := d.processSecret(name)
		if err == nil {
			_, err = tokenstore.Seal(nil, key) // checks its length
		}
		if err != nil {
			return nil, d.Errorf("the token key %s cannot be used: %v", secretname.Quote(name), err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}
