package deployment

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/llm/modelrouter"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/model/azure"
	"github.com/psych-systems/psych-go/model/bedrock"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/model/vertex"
	"github.com/psych-systems/psych-go/secret"
)

// Models returns the default endpoint, which may be nil, and the named endpoints.
func (d *Deployment) Models() (primary psych.Model, settings map[string]psych.Model, err error) {
	if d.Config.Model == nil && len(d.Config.Models) == 0 {
		return nil, nil, d.noModel()
	}
	if d.Config.Model != nil {
		if primary, err = d.endpoint("model", *d.Config.Model); err != nil {
			return nil, nil, err
		}
	}
	settings = make(map[string]psych.Model, len(d.Config.Models))
	for _, name := range slices.Sorted(maps.Keys(d.Config.Models)) {
		if settings[name], err = d.endpoint("models."+name, d.Config.Models[name]); err != nil {
			return nil, nil, err
		}
	}
	return primary, settings, nil
}

func (d *Deployment) noModel() error {
	return invalid("no model is configured; write model: {api: openai-responses, base_url: https://api.openai.com/v1, credential: NAME} into "+
		cmp.Or(d.file, "a configuration file, and pass that file, as in --config runtime.yaml"), nil)
}

// endpoint returns the model for one validated endpoint. Errors refer to it as field.
func (d *Deployment) endpoint(field string, c config.Model) (psych.Model, error) {
	if c.API == config.APIScripted {
		text, err := ReadFile(c.Script, "the script")
		if err != nil {
			return nil, err
		}
		script, err := scripted.Parse(c.Script, text)
		return psych.UseModel(script), err
	}
	e := psych.Endpoint{
		BaseURL:          c.BaseURL,
		CredentialHeader: c.CredentialHeader,
		Images:           c.Images,
		FirstByteTimeout: c.FirstByteTimeout,
		IdleTimeout:      c.IdleTimeout,
		CacheMarkers:     c.CacheMarkers,
		CacheTTL:         c.CacheTTL,
		Headers:          c.Headers,
		InlineReasoning:  c.InlineReasoning,
		Queue:            c.Queue,
	}
	if c.SendUser {
		e.UserKey = d.identityKey
	}
	if c.Credential != "" {
		if _, err := d.processSecret(c.Credential); err != nil {
			return nil, d.Errorf("%s.credential cannot be used: %v", field, err)
		}
		e.Key = func(context.Context) (secret.Text, error) { return d.processSecret(c.Credential) }
	}
	if c.AuthCredential != "" {
		if _, err := d.processSecret(c.AuthCredential); err != nil {
			return nil, d.Errorf("%s.auth_credential cannot be used: %v", field, err)
		}
	}
	e.Auth = d.cloudIdentity(c)
	if c.ClientCertificate != "" {
		e.ClientCertificate = d.modelCertificate(c)
		if _, err := e.ClientCertificate(context.Background()); err != nil {
			return nil, d.Errorf("%s.client_certificate cannot be used: %v", field, err)
		}
	}
	switch c.API {
	case config.APIAnthropic:
		return e.Anthropic(), nil
	case config.APIOpenAIResponses:
		return e.OpenAIResponses(), nil
	case config.APIOpenAI, "":
		return e.OpenAI(), nil
	default:
		return nil, d.Errorf("%s.api: this build has no client for %q", field, c.API)
	}
}

// cloudIdentity returns an endpoint's cloud identity, or nil if it has none.
func (d *Deployment) cloudIdentity(c config.Model) *psych.CloudIdentity {
	var stored func(context.Context) (secret.Text, error)
	if c.AuthCredential != "" {
		stored = func(context.Context) (secret.Text, error) { return d.processSecret(c.AuthCredential) }
	}
	switch c.Auth {
	case config.AuthAWS:
		return bedrock.Identity(bedrock.Options{Region: c.Region, Secret: stored})
	case config.AuthGoogle:
		return vertex.Identity(vertex.Options{Secret: stored})
	case config.AuthAzure:
		return azure.Identity(azure.Options{Secret: stored})
	default:
		return nil
	}
}

// KeepEndpoint removes all model endpoints except the named one from the configuration, so that checking it
// does not require the keys of the others.
func (d *Deployment) KeepEndpoint(name string) error {
	c := &d.Config
	names := slices.Sorted(maps.Keys(c.Models))
	if c.Model != nil {
		names = append(names, modelrouter.Default)
	}
	switch wanted := cmp.Or(name, modelrouter.Default); {
	case len(names) == 0:
		return d.noModel()
	case !slices.Contains(names, wanted):
		return d.Errorf("model endpoint %q is not configured; pass --endpoint with one of: %s", wanted, strings.Join(names, ", "))
	case name != "":
		c.Model = nil
	}
	for _, other := range names {
		if other != name {
			delete(c.Models, other)
		}
	}
	return nil
}
