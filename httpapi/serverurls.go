package httpapi

import (
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/api/report"
	"github.com/psych-systems/psych-go/internal/base/secretname"
)

// urlMask hides the keys that hosted servers put in the path of their URL. A user who had such a key could call the server
// directly, past every rule. A caller gets the whole URL only if they can already read it in a Spec.
type urlMask struct {
	readsAll bool
	// readable returns the URLs in the Specs that a tenant's admin may read. It is nil for any other caller.
	readable func() map[string]bool
}

func (a *API) urlMask(r request) urlMask {
	mask := urlMask{readsAll: r.caller.Is(access.Operator)}
	if r.caller.Is(access.Admin) {
		mask.readable = sync.OnceValue(func() map[string]bool { return ownURLs(a.admin(r), r.caller.Scope.Tenant) })
	}
	return mask
}

// ownURLs returns the URLs of the servers and peers in a tenant's own Specs. After an error it lacks some, which are then
// masked.
func ownURLs(client admin.Client, tenant string) map[string]bool {
	urls := map[string]bool{}
	for page := (admin.Page{}); ; {
		specs, next, err := client.UsableSpecs(tenant, page)
		for _, usable := range specs {
			if usable.Tenant != tenant || tenant == admin.Platform {
				continue
			}
			for _, member := range usable.Version.Tree() {
				for _, server := range report.ServersOf(member.Spec()) {
					urls[server.URL] = true
				}
			}
		}
		if err != nil || next == "" {
			return urls
		}
		page.After = next
	}
}

// apply masks *url unless the caller may read it. It also masks the same segments in texts about that server, such as the
// issuer of its grant.
func (m urlMask) apply(url *string, texts ...*string) {
	hasKey := secretname.Mask(*url, *url) != *url
	if !hasKey || m.readsAll || (m.readable != nil && m.readable()[*url]) {
		return
	}
	for _, text := range texts {
		*text = secretname.Mask(*text, *url)
	}
	*url = secretname.URL(*url)
}

func grantTexts(grant *report.Grant) []*string {
	if grant == nil {
		return nil
	}
	return []*string{&grant.Why, &grant.Issuer}
}

func (m urlMask) servers(servers []report.Server) []report.Server {
	for i := range servers {
		m.apply(&servers[i].URL)
	}
	return servers
}

func (m urlMask) connection(connection report.Connection) report.Connection {
	m.apply(&connection.URL, append(grantTexts(connection.Grant), &connection.LastError)...)
	return connection
}

func (m urlMask) grant(grant report.StoredGrant) report.StoredGrant {
	m.apply(&grant.URL, &grant.Issuer)
	return grant
}

func (m urlMask) probe(probe report.Probe) report.Probe {
	texts := grantTexts(probe.Grant)
	if probe.Error != nil {
		texts = append(texts, &probe.Error.Message)
	}
	probe.Warnings = slices.Clone(probe.Warnings)
	for i := range probe.Warnings {
		texts = append(texts, &probe.Warnings[i])
	}
	m.apply(&probe.URL, texts...)
	return probe
}
