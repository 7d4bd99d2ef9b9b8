package e2e

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/releasetest"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// released is the commit of the last release.
const released = releasetest.LastCommit

// building makes parallel tests wait for one build instead of starting their own.
var building sync.Mutex

// buildReleased returns the path of the last release's binary. It uses SHOAL_RELEASED_BIN if that is set, and
// otherwise builds the binary from this repository's history. The binary stays in bin/releases for later runs.
func buildReleased(t *testing.T) string {
	t.Helper()
	if path := os.Getenv("SHOAL_RELEASED_BIN"); path != "" {
		return path
	}
	return buildCommit(t, released)
}

// buildCommit returns the binary of an earlier commit.
func buildCommit(t *testing.T, commit string) string {
	t.Helper()
	testenv.Need(t, testenv.Request, testenv.Root)
	building.Lock()
	defer building.Unlock()
	binary, err := releasetest.Build(t.Context(), checkout(t), commit)
	if errors.Is(err, releasetest.ErrNoCommit) {
		testenv.Need(t, testenv.Available("git and a full clone with commit "+commit, err))
	}
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

// checkout returns the root directory of the source.
func checkout(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(run(t, "", "go", "list", "-m", "-f", "{{.Dir}}"))
}

func run(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", strings.Join(argv, " "), err, &stderr)
	}
	return string(out)
}
