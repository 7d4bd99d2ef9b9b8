//go:build unix

package nodeadd

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// fakeGo writes the target platform into the file that "go build ... -o FILE ." would create.
const fakeGo = `#!/bin/sh
[ "$1" = build ] || exit 0
while [ "$1" != -o ]; do shift; done
printf %s "$GOOS/$GOARCH" >"$2"
`

func TestInstalledClientBuildsForServers(t *testing.T) {
	testenv.Need(t, testenv.Programs("make", "install", "ln", "sed"))
	tools, prefix := t.TempDir(), filepath.Join(t.TempDir(), "my programs")
	if err := os.WriteFile(filepath.Join(tools, "go"), []byte(fakeGo), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	t.Setenv("MAKEFLAGS", "")
	for range 2 {
		install := exec.Command("make", "-C", "../..", "install-client", "PREFIX="+prefix, "OUT="+filepath.Join(tools, "shoal"))
		if output, err := install.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, output)
		}
	}
	mac := source{client: release.Platform{OS: "darwin", Arch: "arm64"}, clone: findClone(filepath.Join(prefix, "bin", "shoal"))}
	names := map[string]bool{}
	for machine, want := range map[string]string{"x86_64": "linux/amd64", "aarch64": "linux/arm64", "armhf": "linux/arm"} {
		file, planErr := mac.fileFor(facts{system: "Linux", machine: machine})
		binary, err := mac.binaryFor(t.Context(), file.Platform)
		if err := errors.Join(planErr, err); err != nil || string(binary) != want || names[file.Name] {
			t.Errorf("%s gets %q, built for %q: %v", machine, file.Name, binary, err)
		}
		names[file.Name] = true
	}
	if clone := findClone(filepath.Join(tools, "shoal")); clone != "" {
		t.Errorf("a copy of the client has the clone %s", clone)
	}
}
