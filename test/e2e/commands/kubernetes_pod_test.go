package commands_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

const domain = "psych-peers.default.svc.cluster.local"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func helm(t *testing.T, values string, args ...string) (string, error) {
	t.Helper()
	program := testenv.Program(t, "helm")
	testenv.DependOnSources("deploy")
	cmd := exec.CommandContext(t.Context(), program, append(args, testenv.Path("deploy/helm/psych"), "--namespace", "default", "--values", "-")...)
	cmd.Stdin = strings.NewReader(values)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// manifests holds Kubernetes objects by "Kind/name".
type manifests map[string]gjson.Result

// render lints the chart and returns its objects.
func render(t *testing.T, values string, flags ...string) manifests {
	t.Helper()
	if out, err := helm(t, values, "lint", "--strict"); err != nil {
		t.Fatal(out)
	}
	out, err := helm(t, values, append([]string{"template", "psych"}, flags...)...)
	if err != nil {
		t.Fatal(out)
	}
	objects := manifests{}
	for document := range strings.SplitSeq(out, "\n---\n") {
		encoded, err := yaml.YAMLToJSON([]byte(document))
		must(t, err)
		object := gjson.ParseBytes(encoded)
		objects[object.Get("kind").Str+"/"+object.Get("metadata.name").Str] = object
	}
	return objects
}

// volume creates a volume's directory with the kubelet's layout, in which each file is a symbolic link.
func (m manifests) volume(t *testing.T, volume gjson.Result, secret map[string]string) string {
	t.Helper()
	dir, files := t.TempDir(), map[string]string{}
	for name, text := range m["ConfigMap/"+volume.Get("configMap.name").Str].Get("data").Map() {
		files[name] = text.Str
	}
	for name, encoded := range m["Secret/"+volume.Get("secret.secretName").Str].Get("data").Map() {
		text, err := base64.StdEncoding.DecodeString(encoded.Str)
		must(t, err)
		files[name] = string(text)
	}
	if volume.Get("secret.secretName").Str == "psych" {
		files = secret
	}
	must(t, os.Mkdir(filepath.Join(dir, "..data"), 0o700))
	for name, text := range files {
		must(t, os.WriteFile(filepath.Join(dir, "..data", name), []byte(text), 0o600))
		must(t, os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)))
	}
	return dir
}

// pod runs the StatefulSet's container in bubblewrap, with a read-only root file system.
type pod struct {
	t              *testing.T
	address, token string
	container      gjson.Result
	sandbox        []string
	process        *exec.Cmd
	// pid is the runtime's process, which is a child of bubblewrap's.
	pid int
}

func newPods(t *testing.T, objects manifests, secret map[string]string, token string) []*pod {
	t.Helper()
	set := objects["StatefulSet/psych"].Get("spec")
	pods, etc := make([]*pod, set.Get("replicas").Int()), t.TempDir()
	var hosts bytes.Buffer
	for i := range pods {
		name, container := fmt.Sprintf("psych-%d", i), set.Get("template.spec.containers.0")
		p := &pod{t: t, address: fmt.Sprintf("127.80.%d.%d", os.Getpid()%256, i+1), token: token, container: container, sandbox: []string{
			"--die-with-parent", "--clearenv", "--dev", "/dev", "--ro-bind", "/proc", "/proc", "--ro-bind", testenv.RuntimeBinary(t), "/runtime",
			"--ro-bind-try", "/lib", "/lib", "--ro-bind-try", "/lib64", "/lib64", "--ro-bind", filepath.Join(etc, "hosts"), "/etc/hosts",
		}}
		fmt.Fprintf(&hosts, "%s %s.%s.default.svc.cluster.local\n", p.address, name, set.Get("serviceName"))
		for _, mount := range container.Get("volumeMounts").Array() {
			volume := set.Get(fmt.Sprintf("template.spec.volumes.#(name==%q)", mount.Get("name")))
			flag := map[bool]string{true: "--ro-bind", false: "--bind"}[mount.Get("readOnly").Bool()]
			p.sandbox = append(p.sandbox, flag, objects.volume(t, volume, secret), mount.Get("mountPath").Str)
		}
		for _, variable := range container.Get("env").Array() {
			value := secret[variable.Get("valueFrom.secretKeyRef.key").Str]
			if variable.Get("valueFrom.fieldRef.fieldPath").Str == "metadata.name" {
				value = name
			}
			p.sandbox = append(p.sandbox, "--setenv", variable.Get("name").Str, value)
		}
		p.sandbox, pods[i] = append(p.sandbox, "--remount-ro", "/", "/runtime"), p
	}
	must(t, os.WriteFile(filepath.Join(etc, "hosts"), hosts.Bytes(), 0o600))
	return pods
}

func (p *pod) command(args ...string) *exec.Cmd {
	return exec.CommandContext(p.t.Context(), testenv.Program(p.t, "bwrap"), slices.Concat(p.sandbox, args)...)
}

func (p *pod) start() {
	var args []string
	for _, arg := range p.container.Get("args").Array() {
		args = append(args, arg.Str)
	}
	info, writer, err := os.Pipe()
	must(p.t, err)
	defer info.Close()
	process := p.command(args...)
	process.Args, process.ExtraFiles, process.Stderr = slices.Insert(process.Args, 1, "--info-fd", "3"), []*os.File{writer}, p.t.Output()
	must(p.t, process.Start())
	p.t.Cleanup(func() { _ = process.Wait() })
	must(p.t, writer.Close())
	var started struct {
		PID int `json:"child-pid"`
	}
	must(p.t, json.NewDecoder(info).Decode(&started))
	p.process, p.pid = process, started.PID
}

func (p *pod) signal(signal os.Signal) {
	process, err := os.FindProcess(p.pid)
	must(p.t, err)
	must(p.t, process.Signal(signal))
}

func (p *pod) waitUntilReady() {
	for _, name := range []string{"startupProbe", "livenessProbe", "readinessProbe"} {
		harness.Eventually(p.t, name, func() bool { return p.probe(name) })
	}
}

func (p *pod) probe(name string) bool {
	anonymous := *p
	anonymous.token = ""
	status, _ := anonymous.request(http.MethodGet, p.container.Get(name+".httpGet.path").Str, "")
	return status == http.StatusOK
}

// request returns status 0 if the pod does not respond.
func (p *pod) request(method, path, body string) (int, gjson.Result) {
	host := net.JoinHostPort(p.address, p.container.Get(`ports.#(name=="http").containerPort`).Raw)
	request, err := http.NewRequestWithContext(p.t.Context(), method, "http://"+host+path, strings.NewReader(body))
	must(p.t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + p.token}, "Content-Type": {"application/json"}}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, gjson.Result{}
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, gjson.ParseBytes(text)
}
