package commands_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// TestControlPlane shows what Kubernetes admits. It starts etcd, the API server and the controller manager in a network
// namespace that has only loopback. No cloud controller runs, and the test fails if the kernel counted an attempt to reach
// another host. With real "helm install" and "helm upgrade", it checks that Kubernetes admits the pods of both modes under
// the restricted Pod Security level, that the last release's chart can be upgraded, and that a rejected upgrade changes
// nothing.
//
// No container runs, so every pod stays pending. The test proves nothing about probes, volumes and their expansion, DNS,
// network policies, the sandbox inside a pod, a complete rolling update or other Kubernetes versions.
// TestChart_RenderedPodsServeAndDrain covers part of that: it runs the rendered command, files and probes in bubblewrap.
func TestControlPlane(t *testing.T) {
	if os.Getenv(isolatedVariable) == "" {
		runIsolated(t)
		return
	}
	plane := startControlPlane(t)
	for name, test := range map[string]func(*testing.T, *controlPlane){
		"one node":         upgradeOneNode,
		"cluster":          upgradeCluster,
		"rejected changes": rejectChanges,
		"volume":           enlargeVolume,
		"released chart":   upgradeReleasedChart,
		"release names":    installNames,
		"sandbox":          installSandbox,
		"security levels":  compareSecurityLevels,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, plane)
		})
	}
}

func documented(t *testing.T, block string) string {
	return harness.Fenced(harness.ReadFile(t, "docs/guides/kubernetes.md"), "yaml "+block)[0]
}

// The user may manage the chart's kinds of object, but may not read the namespace.
func upgradeOneNode(t *testing.T, plane *controlPlane) {
	n, values := plane.namespace(t, "restricted"), documented(t, "values")
	n.call(http.MethodPost, n.path("roles"), `metadata: {name: deployer}
rules: [{apiGroups: ["", apps], resources: [configmaps, secrets, services, statefulsets], verbs: ["*"]}]`)
	n.call(http.MethodPost, n.path("rolebindings"), `metadata: {name: deployer}
roleRef: {kind: Role, name: deployer}
subjects: [{kind: User, name: deployer}]`)
	n.user = deployer
	if out := n.accepts(values, "install", "psych", "--set", "service.type=NodePort"); strings.Contains(out, "WARNING") {
		t.Error(out)
	}
	n.waitForPod("psych-0", "example.com/psych:v1")
	n.accepts(values, "upgrade", "psych", "--set", "image=v2,service.port=80,config.http.listen=:9090,memory=2Gi")
	n.waitForPod("psych-0", "v2")
	n.waitFor("statefulsets", "items.#.metadata.name", `["psych"]`)
}

func upgradeCluster(t *testing.T, plane *controlPlane) {
	n := plane.namespace(t, "restricted")
	n.accepts(`{image: v1, cluster: {enabled: true}}`, "install", "psych")
	n.waitFor("pods", "items.#.metadata.name", `["psych-0","psych-1","psych-2"]`)
	authority := n.get("secrets/psych-ca", "data")
	n.rejects("keep cluster.enabled=true", `image: v1`, "upgrade", "psych")
	// A cluster has no volume, so its size may change.
	n.accepts(`{image: v2, cluster: {enabled: true, replicas: 4}, persistence: {size: 1Gi}}`, "upgrade", "psych")
	n.waitForPod("psych-3", "v2")
	if n.get("secrets/psych-ca", "data") != authority || n.get("secrets/psych-tls", `data.psych-3\.pem`) == "" {
		t.Error("want the same certificate authority, and a certificate for the new pod")
	}
}

func rejectChanges(t *testing.T, plane *controlPlane) {
	n := plane.namespace(t, "restricted")
	n.accepts(`image: v1`, "install", "psych")
	for values, want := range map[string]string{
		`cluster: {enabled: true}`:                         "keep cluster.enabled=false",
		`persistence: {size: 5Gi}`:                         "keep persistence.size=10Gi",
		`persistence: {size: 10GB}`:                        "a quantity such as 10Gi",
		`persistence: {storageClass: fast}`:                `keep persistence.storageClass=""`,
		`resources: {limits: {cpu: 100m}}`:                 "must be less than or equal to cpu limit",
		`memory: 2GB`:                                      "quantities must match",
		`extraVolumeMounts: [{name: none, mountPath: /x}]`: `Not found: "none"`,
		`podAnnotations: {"a b": c}`:                       "name part must consist of",
	} {
		// Each upgrade would also change the ConfigMap.
		n.rejects(want, values, "upgrade", "psych", "--set", "image=v2,drainSeconds=60")
	}
	n.accepts(`image: v2`, "upgrade", "psych")
	n.waitForPod("psych-0", "v2")
}

// Only a bound claim can grow, so this omits the first of the two commands in the error message.
func enlargeVolume(t *testing.T, plane *controlPlane) {
	const values = `{image: v1, persistence: {size: %q, storageClass: fast}}`
	n := plane.namespace(t, "restricted")
	n.accepts(fmt.Sprintf(values, "1.5Gi"), "install", "psych")
	n.waitForPod("psych-0", "v1")
	pod := n.get("pods/psych-0", "metadata.uid")
	n.accepts(fmt.Sprintf(values, "1.5Gi"), "upgrade", "psych") // Kubernetes has stored 1536Mi
	n.rejects("delete statefulset psych --cascade=orphan", fmt.Sprintf(values, "2e9"), "upgrade", "psych")
	n.call(http.MethodDelete, n.path("statefulsets/psych?propagationPolicy=Orphan"), "")
	n.waitFor("statefulsets", "items.#", "0")
	n.accepts(fmt.Sprintf(values, "2e9"), "upgrade", "psych")
	n.waitFor("pods/psych-0", "metadata.[uid,ownerReferences.0.name]", "["+pod+`,"psych"]`)
}

func upgradeReleasedChart(t *testing.T, plane *controlPlane) {
	dir := t.TempDir()
	archive := filepath.Join(dir, "chart.tar")
	if exec.CommandContext(t.Context(), "git", "-C", testenv.Path(), "archive", "-o", archive, testenv.LastRelease, "deploy/helm").Run() != nil {
		t.Skipf("NOT TESTED: commit %s is not in this clone: run git fetch --unshallow", testenv.LastRelease)
	}
	must(t, exec.CommandContext(t.Context(), "tar", "-C", dir, "--no-same-owner", "-xf", archive).Run())
	// Helm 3 applies objects on the client, and so does Helm 4 when it upgrades such a release.
	install := []string{"install", "my.psych"}
	if version, _ := plane.command(t, "helm", "version", "--short").Output(); !strings.HasPrefix(string(version), "v3.") {
		install = append(install, "--server-side=false")
	}
	for _, values := range []string{`image: v1`, `{image: v1, cluster: {enabled: true, replicas: 1}}`} {
		n := plane.namespace(t, "restricted")
		released := *n
		released.chart = filepath.Join(dir, "deploy/helm/psych")
		released.accepts(values, install...)
		n.waitForPod("my-psych-0", "v1")
		n.rejects("must be less than or equal to cpu limit", `resources: {limits: {cpu: 1m}}`, "upgrade", "my.psych", "--reset-then-reuse-values")
		n.accepts(`image: v2`, "upgrade", "my.psych", "--reuse-values")
		n.waitForPod("my-psych-0", "v2")
	}
}

func installNames(t *testing.T, plane *controlPlane) {
	const values = `{image: v1, cluster: {enabled: true, replicas: 1}}`
	n, long := plane.namespace(t, "restricted"), strings.Repeat("x", 50)
	for release, pod := range map[string]string{"no": "no-0", "a.b": "a-b-0", long + "abc": long + "ab-0", long + "--c": long + "-0"} {
		n.accepts(values, "install", release)
		n.waitForPod(pod, "v1")
	}
	for release, want := range map[string]string{
		"1st":        "starts with a letter, such as psych-1st",
		"a-b":        "belongs to the release a.b",
		"no-peers":   "belongs to the release no",
		long + "abd": "choose another release name",
	} {
		n.rejects(want, values, "install", release)
	}
}

func installSandbox(t *testing.T, plane *controlPlane) {
	values := documented(t, "sandbox") + "image: v2"
	const advice = "pod-security.kubernetes.io/enforce=privileged"
	plane.namespace(t, "baseline").rejects(advice, values, "install", "psych")
	n := plane.namespace(t, "restricted")
	n.accepts(`image: v1`, "install", "psych")
	n.rejects(advice, values, "upgrade", "psych")
	n.accepts(values, "upgrade", "psych", "--dry-run=server", "--set", "checkPodSecurity=false")
	for _, level := range []string{"privileged", ""} {
		n := plane.namespace(t, level)
		if out := n.accepts(values, "install", "psych"); !strings.Contains(out, "WARNING: the pods need the privileged") {
			t.Errorf("want a warning:\n%s", out)
		}
		n.waitForPod("psych-0", "v2")
	}
}

// compareSecurityLevels checks that the chart names the strictest level at which Kubernetes admits the pod.
func compareSecurityLevels(t *testing.T, plane *controlPlane) {
	restricted, baseline := plane.namespace(t, "restricted"), plane.namespace(t, "baseline")
	for _, values := range []string{
		documented(t, "sandbox"),
		`{securityContext: {capabilities: {add: [NET_BIND_SERVICE]}, runAsNonRoot: true}, podSecurityContext: {runAsNonRoot: null}}`,
		`{podSecurityContext: {seLinuxOptions: {type: container_t}, sysctls: [{name: net.ipv4.tcp_rmem, value: "1"}]}, extraVolumes: [{name: x, emptyDir: {}}]}`,
		`securityContext: {allowPrivilegeEscalation: null}`,
		`securityContext: {capabilities: {drop: []}}`,
		`securityContext: {capabilities: {add: [CHOWN]}}`,
		`securityContext: {capabilities: {add: [SYS_ADMIN]}}`,
		`securityContext: {privileged: true, allowPrivilegeEscalation: true}`,
		`securityContext: {runAsUser: 0}`,
		`securityContext: {runAsNonRoot: false}`,
		`securityContext: {appArmorProfile: {type: Unconfined}}`,
		`{securityContext: {procMount: Unmasked}, hostUsers: false}`,
		`podSecurityContext: {seccompProfile: null}`,
		`podSecurityContext: {seccompProfile: {type: Unconfined}}`,
		`podSecurityContext: {seLinuxOptions: {type: spc_t}}`,
		`podSecurityContext: {sysctls: [{name: net.core.somaxconn, value: "1024"}]}`,
		`podAnnotations: {container.apparmor.security.beta.kubernetes.io/runtime: unconfined}`,
		`extraVolumes: [{name: x, hostPath: {path: /x}}]`,
		`extraVolumes: [{name: x, nfs: {server: 127.0.0.1, path: /x}}]`,
	} {
		out := restricted.accepts(values, "install", "psych", "--dry-run=server", "--set", "image=v1,checkPodSecurity=false")
		manifest, notes, _ := strings.Cut(out, "\nNOTES:")
		want := ""
		if pod := podOf(t, manifest); !baseline.admits(pod) {
			want = "privileged"
		} else if !restricted.admits(pod) {
			want = "baseline"
		}
		_, got, _ := strings.Cut(notes, "the pods need the ")
		if got, _, _ = strings.Cut(got, " "); got != want {
			t.Errorf("%s: the chart names the level %q, but Kubernetes needs %q", values, got, want)
		}
	}
}

// podOf returns the pod of a single node, as the StatefulSet's controller would create it.
func podOf(t *testing.T, manifest string) string {
	_, set, _ := strings.Cut(manifest, "templates/statefulset.yaml\n")
	encoded, err := yaml.YAMLToJSON([]byte(set))
	must(t, err)
	template := gjson.GetBytes(encoded, "spec.template")
	volumes := template.Get("spec.volumes").Raw
	spec := strings.Replace(template.Get("spec").Raw, volumes, `[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}},`+volumes[1:], 1)
	return fmt.Sprintf(`{"metadata": {"name": "psych-0", "annotations": %s}, "spec": %s}`, template.Get("metadata.annotations").Raw, spec)
}

func (n *namespace) admits(pod string) bool {
	status, response := n.plane.request(n.t, http.MethodPost, n.path("pods?dryRun=All"), pod)
	if status != http.StatusCreated && !strings.Contains(response.Raw, "violates PodSecurity") {
		n.t.Fatalf("%d %s", status, response.Raw)
	}
	return status == http.StatusCreated
}
