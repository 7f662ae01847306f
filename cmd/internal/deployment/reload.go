package deployment

import (
	"cmp"
	"context"
	"strings"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/livefile"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// ReportFailedReload counts and logs a change of a file, such as the configuration or a Spec, that was not applied.
func (r *Runtime) ReportFailedReload(err error) {
	r.Engine.Warnings.Report(warning.ReloadFailed, zap.Error(err))
}

// Reload waits until the configuration, the pins and the published Specs are completely written, then
// applies the settings that may change while the process serves: all of them, or none. It logs the other settings that
// differ from those with which the process started.
func (d *Deployment) Reload(ctx context.Context, runtime *Runtime, specs *Specs) error {
	changed := &Deployment{file: d.file, secrets: d.secrets}
	changed.Config.Pins = d.Config.Pins
	var included []string // the files of sub-agents, which are known only once the Specs have been read
	files := func() []string {
		paths, _, _ := specs.files() // specs.read reports the error
		if changed.Config.Pins != "" {
			paths = append(paths, changed.Config.Pins)
		}
		return append(append(paths, included...), d.file)
	}
	var found map[string]spec.Version
	var pins psych.Pins
	err := livefile.LoadStable(ctx, files, func() (err error) {
		if changed.Config, err = config.Load(d.file); err == nil {
			pins, err = changed.Pins()
		}
		if err == nil {
			found, included, err = specs.read(runtime.Register)
		}
		return err
	})
	if err != nil {
		return err
	}
	if changed.Config.Model == nil && len(changed.Config.Models) == 0 {
		// A process cannot start without a model, so the file is probably truncated.
		return d.Errorf("the model is missing; the file may be incomplete")
	}
	options := changed.Options()
	// Turn off retention during the reload. Otherwise the old default could briefly apply to a tenant whose
	// override the new file removes.
	retention := runtime.Retention()
	if err := runtime.SetRetention(journal.Retention{}); err != nil {
		return err
	}
	formerPolicy := runtime.Engine.Planes.Policy()
	if err := runtime.Engine.Reload(options.Tenants, options.Approvals, options.Egress); err != nil {
		return cmp.Or(err, runtime.SetRetention(retention))
	}
	if err := runtime.SetPins(pins); err != nil {
		return err
	}
	if d.observer != nil {
		d.traceContent(changed.Config, runtime.logger)
	}
	if err := cmp.Or(runtime.SetRetention(options.Retention), runtime.SetPrices(options.Prices), runtime.SetQuotas(options.Quotas)); err != nil {
		return err
	}
	if settings := changesNeedingRestart(d.Config, changed.Config); len(settings) > 0 {
		runtime.logger.Warn("changes to " + strings.Join(settings, ", ") + " take effect only after a restart")
	}
	before := *specs.current.Swap(&found)
	for name, version := range found {
		if old, known := before[name]; !known || old.Hash() != version.Hash() || old.OutputOrder() != version.OutputOrder() {
			runtime.logger.Warn("reload publishes a new or changed Spec", zap.String("spec", name), zap.String("version", version.Hash()))
		}
	}
	if runtime.Engine.Planes.Policy().ChangesSpecsOf(formerPolicy) {
		runtime.warnOfUnlisted(ctx)
	}
	return nil
}
