package commands_test

import (
	"crypto/sha256"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// This test leaves the image "psych" in the engine's cache, for the tests that run it.
func TestImage_BuildsAndIsPushedForBothArchitectures(t *testing.T) {
	needEngine(t, "online")
	root := testenv.Path()
	runShell(t, root, "tools/container/bases")
	runShell(t, root, dockerGuide(t, "sh build"))
	version := runShell(t, root, "git describe --tags --always")
	printed := "runtime version " + strings.TrimPrefix(version, "v")
	contains(t, runShell(t, root, "docker run --rm psych --version"), printed)

	repository := startRegistry(t) + "/team/psych"
	script := fmt.Sprintf("IMAGE_REPOSITORY=%s tools/release/image", repository)
	runShell(t, root, script+" push "+version)
	contains(t, runShell(t, root, "! "+script+" join "+version+" --insecure 2>&1"), "no such manifest")

	// This machine cannot build the other architecture, so an empty image takes its place.
	other := map[string]string{"amd64": "arm64", "arm64": "amd64"}[runtime.GOARCH]
	tag := repository + ":" + version
	pushEmptyImage(t, tag+"-"+other, other)
	runShell(t, root, script+" join "+version+" --insecure")
	manifest := runShell(t, root, "docker manifest inspect --insecure "+tag)
	if got := gjson.Get(manifest, "manifests.#.platform.architecture").Raw; got != `["amd64","arm64"]` {
		t.Errorf("the tag has the architectures %s", got)
	}
	contains(t, runShell(t, root, "docker run --rm "+tag+" --version"), printed)
	runShell(t, root, fmt.Sprintf("docker rmi %s %[1]s-amd64 %[1]s-arm64; docker image prune --force", tag))
}

func pushEmptyImage(t *testing.T, tag, architecture string) {
	layer := make([]byte, 1024) // an empty tar archive
	p := newProject(t, map[string]string{
		"layer.tar":     string(layer),
		"config.json":   fmt.Sprintf(`{"architecture": %q, "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`, architecture, sha256.Sum256(layer)),
		"manifest.json": fmt.Sprintf(`[{"Config": "config.json", "RepoTags": [%q], "Layers": ["layer.tar"]}]`, tag),
	})
	runShell(t, p.dir, "tar -c * | docker load; docker push "+tag)
}

// startRegistry returns the address of an empty image registry on loopback.
func startRegistry(t *testing.T) string {
	address := testenv.LoopbackAddress(t)
	p := newProject(t, nil)
	p.write("registry.yaml", fmt.Sprintf("version: 0.1\nhttp: {addr: %q}\nstorage: {filesystem: {rootdirectory: %q}}\n", address, p.dir))
	registry := exec.CommandContext(t.Context(), testenv.Program(t, "docker-registry"), "serve", filepath.Join(p.dir, "registry.yaml"))
	must(t, registry.Start())
	t.Cleanup(func() { _ = registry.Wait() })
	harness.Eventually(t, "the registry listens", func() bool {
		connection, err := net.Dial("tcp", address)
		return err == nil && connection.Close() == nil
	})
	return address
}
