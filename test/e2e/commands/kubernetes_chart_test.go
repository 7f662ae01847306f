package commands_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestChart_RejectsInvalidValues(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		`{}`: "set image",
		`{image: psych, cluster: {enable: true}}`:                "enable",
		`{image: psych, cluster: {replicas: 0}}`:                 "replicas",
		`{image: "psych:2", service: {onlyImage: "psych:1"}}`:    "would lose all pods",
		`{image: psych, config: {serve: {drain: 5m}}}`:           "set drainSeconds",
		`{image: psych, securityContext: {procMount: Unmasked}}`: "requires hostUsers",

		// Kubernetes would reject these, but only after Helm had changed other objects.
		`{image: psych, service: {type: ExternalName}}`:                        "LoadBalancer",
		`{image: psych, service: {port: 65536}}`:                               "port",
		`{image: psych, service: {port: null}}`:                                "port",
		`{image: psych, service: {annotations: {a: true}}}`:                    "quote it",
		`{image: psych, service: {annotations: {a/b/c: d}}}`:                   "invalid key",
		`{image: psych, config: {http: {listen: ":65536"}}}`:                   "a port from 1 to 65535",
		`{image: psych, specs: {` + strings.Repeat("a", 249) + `: b}}`:         "248",
		`{image: psych, specs: {a: ` + strings.Repeat("a", 1<<20) + `, b: b}}`: "specs has 1048577 bytes",
	} {
		if out, err := helm(t, values, "template", "psych"); err == nil || !strings.Contains(out, want) {
			t.Errorf("%.200s: got %v, want an error with %q:\n%s", values, err, want, out)
		}
	}
}

func TestChart_RendersDocumentedValuesWithUserCertificates(t *testing.T) {
	t.Parallel()
	values := harness.Fenced(harness.ReadFile(t, "docs/guides/kubernetes.md"), "yaml values")[0]
	objects := render(t, values+"\ncluster: {enabled: true, tlsSecret: psych-nodes}\ndrainSeconds: 100")
	for _, want := range []struct{ object, path, value string }{
		{"Secret/psych-ca", "kind", ""},
		{"PodDisruptionBudget/psych", "spec.maxUnavailable", "1"},
		{"StatefulSet/psych", "spec.template.spec.hostUsers", ""},
		{"StatefulSet/psych", "spec.template.spec.containers.0.resources.limits.memory", "1Gi"},
		{"StatefulSet/psych", "spec.template.spec.containers.0.resources.requests.memory", "1Gi"},
		{"StatefulSet/psych", `spec.template.spec.containers.0.env.#(name=="GOMEMLIMIT")`, ""},
		{"Service/psych-peers", "spec.publishNotReadyAddresses", "true"},
		{"StatefulSet/psych", "spec.template.spec.terminationGracePeriodSeconds", "125"},
		{"StatefulSet/psych", `spec.template.spec.volumes.#(name=="tls").secret.secretName`, "psych-nodes"},
	} {
		if got := objects[want.object].Get(want.path).String(); got != want.value {
			t.Errorf("%+v: got %q", want, got)
		}
	}
}

func TestChart_FollowsDocumentedUpgrade(t *testing.T) {
	t.Parallel()
	guide := harness.ReadFile(t, "docs/guides/kubernetes.md")
	values := harness.Fenced(guide, "yaml values")[0] + "\ncluster: {enabled: true}"
	old := render(t, values)["StatefulSet/psych"].Get("spec.template")
	var steps, templates []string
	for command := range strings.Lines(strings.TrimSpace(harness.Fenced(guide, "sh upgrade")[0])) {
		_, flags, _ := strings.Cut(command, "--wait")
		objects := render(t, values, strings.Fields(flags)...)
		set := objects["StatefulSet/psych"].Get("spec")
		selects := func(pod gjson.Result) bool {
			for label, value := range objects["Service/psych"].Get("spec.selector").Map() {
				if pod.Get("metadata.labels").Map()[label].Str != value.Str {
					return false
				}
			}
			return true
		}
		steps = append(steps, fmt.Sprintf("keep %s old %t new %t", set.Get("updateStrategy.rollingUpdate.partition"), selects(old), selects(set.Get("template"))))
		templates = append(templates, set.Get("template").Raw)
	}
	if want := []string{"keep 2 old true new true", "keep 0 old false new true", "keep 0 old true new true"}; !slices.Equal(steps, want) {
		t.Errorf("the steps are %q, want %q", steps, want)
	}
	if len(slices.Compact(templates)) != 1 {
		t.Error("a later step changes the pod, and so restarts the only new one")
	}
}

func TestChart_MaintenanceIdlesEveryPod(t *testing.T) {
	t.Parallel()
	const values = "image: psych\ncluster: {enabled: true, partition: 2}"
	serving := render(t, values)["StatefulSet/psych"].Get("spec")
	idle := render(t, values, "--set", "maintenance=true")["StatefulSet/psych"].Get("spec")
	for path, want := range map[string]string{
		"updateStrategy.rollingUpdate.partition":                                                      "0",
		"template.spec.containers.0.[args,ports,startupProbe,livenessProbe,readinessProbe,lifecycle]": "[]",
		"template.spec.containers.0.[env,volumeMounts]":                                               serving.Get("template.spec.containers.0.[env,volumeMounts]").Raw,
	} {
		if got := idle.Get(path).Raw; got != want {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
	if command := idle.Get("template.spec.containers.0.command.2").Str; !strings.Contains(command, "sleep infinity") {
		t.Errorf("the pod runs %q", command)
	}
}

func TestChart_RendersServiceMonitorOnRequest(t *testing.T) {
	t.Parallel()
	if render(t, "image: psych")["ServiceMonitor/psych"].Exists() {
		t.Error("the default values need the Prometheus Operator")
	}
	objects := render(t, `
image: psych
config: {http: {tls: {certificate: c.pem, key: k.pem}}}
serviceMonitor: {enabled: true, labels: {release: prometheus}, tlsConfig: {serverName: agents.example.com}}`)
	monitor := objects["ServiceMonitor/psych"]
	for path, want := range map[string]string{
		"metadata.labels.release":                         "prometheus",
		"spec.endpoints.0.port":                           objects["Service/psych"].Get("spec.ports.0.name").Str,
		"spec.endpoints.0.scheme":                         "https",
		"spec.endpoints.0.tlsConfig.serverName":           "agents.example.com",
		"spec.endpoints.0.authorization.credentials.name": "psych-metrics",
		"spec.selector.matchLabels":                       objects["Service/psych"].Get("spec.selector").Raw,
	} {
		if got := monitor.Get(path).String(); got != want {
			t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
}

func TestChart_KeepsOwnMemorySettings(t *testing.T) {
	t.Parallel()
	for resources, want := range map[string]string{
		`{requests: {memory: 4Gi}}`: `["4Gi"]`,
		`{limits: {memory: 512Mi}}`: `["512Mi"]`,
		`null`:                      `["1Gi","1Gi"]`,
	} {
		set := render(t, "image: psych\nresources: "+resources)["StatefulSet/psych"]
		if got := set.Get("spec.template.spec.containers.0.resources.[requests.memory,limits.memory]").Raw; got != want {
			t.Errorf("%s: got %s, want %s", resources, got, want)
		}
	}
}

// null is the only way to remove the chart's default. Any other empty protection must reach the runtime, which rejects it.
func TestChart_OmitsATokenKeyThatIsNull(t *testing.T) {
	t.Parallel()
	for secrets, want := range map[string]string{
		`{}`:                  "token_key: token-key",
		`{token_key: null}`:   "",
		`{token_key: ""}`:     `token_key: ""`,
		`{content_key: null}`: "content_key: null",
	} {
		got := render(t, "image: psych\nconfig: {secrets: "+secrets+"}")["ConfigMap/psych-config"].Get(`data.runtime\.yaml`).Str
		if !strings.Contains(got, "identity_key") || !strings.Contains(got, want) || strings.Contains(got, "token_key") != (want != "") {
			t.Errorf("%s: want %q, got:\n%s", secrets, want, got)
		}
	}
}

func TestChart_RendersDocumentedSandboxValues(t *testing.T) {
	t.Parallel()
	values := harness.Fenced(harness.ReadFile(t, "docs/guides/kubernetes.md"), "yaml sandbox")[0]
	pod := render(t, values+"\nimage: psych")["StatefulSet/psych"].Get("spec.template.spec")
	for path, want := range map[string]string{
		"hostUsers":                              "false",
		"securityContext.seccompProfile.type":    "Unconfined",
		"securityContext.runAsNonRoot":           "true",
		"containers.0.securityContext.procMount": "Unmasked",
	} {
		if got := pod.Get(path).String(); got != want {
			t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
}

// The pods share the test's network, so the values bind each one to its own loopback address.
const testValues = `
image: psych
drainSeconds: 120
cluster: {enabled: %[1]t}
specs:
  support: {name: support, instructions: Help., model: {model: gpt-5}, mcp_servers: [{name: shop, url: %[2]q}]}
config:
  model: {api: openai, base_url: %[3]q}
  egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
  catalogue: {max_response_bytes: 10000000}
  http: {listen: "${POD_NAME}.` + domain + `:8080"}
`

const clusterValues = `  cluster: {lease: 60s, listen: "${POD_NAME}.` + domain + `:7701", control: "${POD_NAME}.` + domain + `:7702"}`

func TestChart_RenderedPodsServeAndDrain(t *testing.T) {
	t.Parallel()
	t.Run("one node", func(t *testing.T) { serveAndDrain(t, false) })
	t.Run("cluster", func(t *testing.T) { serveAndDrain(t, true) })
}

func serveAndDrain(t *testing.T, cluster bool) {
	t.Helper()
	finish, finishCall := context.WithCancel(t.Context())
	defer finishCall()
	shop := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{
		Name: "find", Annotations: `{"readOnlyHint":true}`,
		Call: func(context.Context, mcptest.Call) mcptest.Result { <-finish.Done(); return mcptest.Text("found") },
	}))
	model := mcptest.NewModel(t, mcptest.Ask(mcptest.ModelCall{ID: "c", Name: "shop__find", Arguments: `{}`}), mcptest.Say("done"), mcptest.Say("done"))
	token, digest := access.New()
	values, secret := fmt.Sprintf(testValues, cluster, shop.URL(), model.URL()), map[string]string{
		"secrets.yaml": `"*": {"*": {token-key: a key of sixteen bytes, identity-key: another key of sixteen}}`,
		"tokens.yaml":  fmt.Sprintf("- {sha256: %q, tenant: acme, principal: ann}", digest),
	}
	if cluster {
		values, secret["database-url"] = values+clusterValues, postgrestest.Start(t).Database()
	}
	pods := newPods(t, render(t, values), secret, token.Reveal())
	for _, pod := range pods {
		pod.start()
	}
	for _, pod := range pods {
		pod.waitUntilReady()
	}
	first, last := pods[0], pods[len(pods)-1]
	if cluster {
		out, err := first.command("cluster", "ls", "--config", "/etc/psych/config/runtime.yaml").CombinedOutput()
		if err != nil || strings.Count(string(out), domain+":7701") != 3 || strings.Contains(string(out), "unreachable") {
			t.Fatalf("cluster ls: %v\n%s", err, out)
		}
	}
	status, run := first.request(http.MethodPost, "/v1/runs", `{"spec":"support","input":"Find my order."}`)
	if status != http.StatusAccepted {
		t.Fatalf("%d %s", status, run)
	}
	harness.Eventually(t, "the call is in flight", func() bool { return len(shop.Requests(mcptest.CallOf("find"))) > 0 })

	first.signal(syscall.SIGTERM)
	harness.Eventually(t, "the draining pod is unready", func() bool { return !first.probe("readinessProbe") })
	finishCall()
	if err := first.process.Wait(); err != nil {
		t.Fatalf("the pod exited with %v", err)
	}
	first.start()
	first.waitUntilReady()

	path := "/v1/runs/" + run.Get("run_id").Str
	harness.Eventually(t, "the Run completes", func() bool {
		_, run = last.request(http.MethodGet, path, "")
		return run.Get("status").Str == "completed"
	})
	if _, records := last.request(http.MethodGet, path+"/records", ""); !strings.Contains(records.Raw, `"outcome":"ok"`) || len(shop.Requests(mcptest.CallOf("find"))) != 1 {
		t.Errorf("want one successful call: %s", records.Raw)
	}
}
