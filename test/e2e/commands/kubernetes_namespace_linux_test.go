package commands_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// namespace is a test's Kubernetes namespace, with the chart and the user that its Helm commands use.
type namespace struct {
	t                 *testing.T
	plane             *controlPlane
	name, chart, user string
}

// namespace creates a namespace that enforces a Pod Security level, or has no label if level is empty.
func (c *controlPlane) namespace(t *testing.T, level string) *namespace {
	n := &namespace{t: t, plane: c, name: strings.ToLower(rand.Text()), chart: testenv.Path("deploy/helm/psych"), user: admin}
	if level != "" {
		level = "pod-security.kubernetes.io/enforce: " + level
	}
	n.call(http.MethodPost, "/api/v1/namespaces", fmt.Sprintf("metadata: {name: %q, labels: {%s}}", n.name, level))
	n.waitFor("serviceaccounts", "items.#.metadata.name", `["default"]`)
	return n
}

// path returns the URL path of a resource such as "pods" or "pods/psych-0".
func (n *namespace) path(resource string) string {
	group := "api/v1"
	if strings.HasPrefix(resource, "statefulsets") {
		group = "apis/apps/v1"
	} else if strings.HasPrefix(resource, "role") {
		group = "apis/rbac.authorization.k8s.io/v1"
	}
	return "/" + group + "/namespaces/" + n.name + "/" + resource
}

func (n *namespace) call(method, path, body string) gjson.Result {
	n.t.Helper()
	status, response := n.plane.request(n.t, method, path, body)
	if status/100 != 2 {
		n.t.Fatalf("%s %s: %d %s", method, path, status, response.Raw)
	}
	return response
}

func (n *namespace) get(resource, query string) string {
	n.t.Helper()
	return n.call(http.MethodGet, n.path(resource), "").Get(query).Raw
}

// waitFor polls less often than harness.Eventually, because each request costs the API server CPU time.
func (n *namespace) waitFor(resource, query, want string) {
	n.t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); n.get(resource, query) != want; time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			n.t.Fatalf("%s of %s is %s, want %s; events: %s", query, resource, n.get(resource, query), want, n.get("events", "items.#.message"))
		}
	}
}

// waitForPod waits until Kubernetes has admitted the pod with the image.
func (n *namespace) waitForPod(name, image string) {
	n.t.Helper()
	n.waitFor("pods", fmt.Sprintf("items.#(metadata.name==%q).spec.containers.0.image", name), fmt.Sprintf("%q", image))
}

// contents returns what Helm could have changed, apart from its record of the release.
func (n *namespace) contents() string {
	return n.get("configmaps", "items.#.metadata.resourceVersion") + n.get("services", "items.#.metadata.resourceVersion") +
		n.get("secrets?fieldSelector=type%3DOpaque", "items.#.metadata.resourceVersion") + n.get("statefulsets", "items.#.metadata.[name,generation]")
}

func (n *namespace) helm(values string, args ...string) (string, error) {
	cmd := n.plane.command(n.t, "helm", append(args, n.chart, "--kubeconfig", n.user, "--namespace", n.name, "--values", "-")...)
	cmd.Stdin = strings.NewReader(values)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (n *namespace) accepts(values string, args ...string) string {
	n.t.Helper()
	out, err := n.helm(values, args...)
	if err != nil {
		n.t.Fatalf("helm %s with %s: %v\n%s", args, values, err, out)
	}
	return out
}

// rejects expects Helm to fail with the text want, and to change nothing.
func (n *namespace) rejects(want, values string, args ...string) {
	n.t.Helper()
	before := n.contents()
	if out, err := n.helm(values, args...); err == nil || !strings.Contains(out, want) {
		n.t.Errorf("helm %s with %.200s: got %v, want an error with %q:\n%.2000s", args, values, err, want, out)
	}
	if after := n.contents(); after != before {
		n.t.Errorf("helm %s with %.200s changed %s to %s", args, values, before, after)
	}
}
