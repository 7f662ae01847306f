package preflight

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/spec"
)

var (
	// searchSetting matches the names of the settings with which a provider reads the web or other documents, in lower case
	// and without "_" and "-". Examples are plugins, web_search_options, search_parameters, enable_search and data_sources.
	searchSetting = regexp.MustCompile(`^plugins$|search|grounding|webscrap|webfetch|urlcontext|^connectors$|^datasources$|^compoundcustom$`)
	// searchModel matches the IDs of models that search, such as openai/gpt-5:online, gpt-4o-search-preview, sonar-pro and
	// groq/compound. An OpenRouter preset can turn search on.
	searchModel = regexp.MustCompile(`(?i)[:-]online\b|[-/:_]search\b|deep-?research|(^|/)(sonar|compound)\b|enable_(web|x)_\w+=(on|auto|true)|@preset/`)
)

// warnAboutWebSearch warns, if labels are configured, about each model of a Spec that its provider lets search the web.
func (c *checker) warnAboutWebSearch(path string, version spec.Version, deployed config.Config) {
	if len(deployed.Labels) == 0 {
		return
	}
	for _, member := range members("", version, 0) {
		for _, cause := range webSearches(member.Model, deployed) {
			c.warn("%s: %s%s may make the provider search the web, which passes neither rules nor labels; use a server's search tool instead",
				path, member.prefix, cause)
		}
	}
}

// webSearches names the settings that may turn on a provider's own web search.
func webSearches(model spec.Model, deployed config.Config) []string {
	causes := searchSettings("model.extra_body", rawjson.Decode([]byte(cmp.Or(model.ExtraBody, "{}"))))
	for _, candidate := range model.Candidates() {
		if searchModel.MatchString(candidate.Model) {
			causes = append(causes, fmt.Sprintf("the model %q", candidate.Model))
		}
		endpoint := deployed.Models[candidate.Endpoint]
		if candidate.Endpoint == "" && deployed.Model != nil {
			endpoint = *deployed.Model
		}
		if field := endpointSearch(endpoint); field != "" {
			causes = append(causes, fmt.Sprintf("%s of the model endpoint %q", field, cmp.Or(candidate.Endpoint, "default")))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(causes)))
}

// searchSettings returns the paths of the members, at any depth, that turn on a search.
func searchSettings(path string, value any) (paths []string) {
	members, _ := value.(map[string]any)
	for name, member := range members {
		switch {
		case isSearchSetting(name) && !isOff(member):
			paths = append(paths, path+"."+name)
		case !isSearchSetting(name) && name != "response_format" && name != "metadata": // their keys are the author's own
			paths = append(paths, searchSettings(path+"."+name, member)...)
		}
	}
	return paths
}

func isSearchSetting(name string) bool {
	folded := strings.NewReplacer("_", "", "-", "").Replace(strings.ToLower(name))
	return searchSetting.MatchString(folded) && !strings.HasSuffix(folded, "beamsearch") && !strings.HasPrefix(folded, "disable")
}

// isOff reports whether a setting's value turns its feature off. An empty object, as in web_search_options: {}, turns it on.
func isOff(value any) bool {
	switch value := value.(type) {
	case map[string]any:
		return value["mode"] == "off" || value["enabled"] == false || value["enable"] == false
	case []any:
		for _, element := range value {
			if !isOff(element) {
				return false
			}
		}
		return true
	default:
		return value == nil || value == false || value == "off" || value == "false"
	}
}

// endpointSearch returns the field of an endpoint that may turn on a search, or "". It quotes no value, which may be secret.
func endpointSearch(endpoint config.Model) string {
	if address, err := url.Parse(endpoint.BaseURL); err == nil {
		query := address.Query()
		turnsOn := func(name string) bool { return isSearchSetting(name) && !isOff(query.Get(name)) }
		if strings.EqualFold(address.Hostname(), "api.perplexity.ai") || searchModel.MatchString(address.Path) ||
			slices.ContainsFunc(slices.Collect(maps.Keys(query)), turnsOn) {
			return "base_url"
		}
	}
	for _, name := range keys(endpoint.Headers) {
		if isSearchSetting(name) && !isOff(endpoint.Headers[name]) {
			return "the header " + name
		}
	}
	return ""
}
