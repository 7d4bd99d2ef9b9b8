package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	shoalrelease "shoal/cluster/lib/release"
	"shoal/internal/test/releasetest"
	"shoal/internal/test/testenv"
)

const (
	// released is the commit of the last release.
	released = releasetest.LastCommit
	// release04 is the commit of release 0.4.0.
	release04 = "1ebd5283021cb5e94966dbd11f40193f49e4fa22"
)

// buildReleased returns the path of the last release's binary. It uses SHOAL_RELEASED_BIN if that is set, and
// otherwise builds the binary from this repository's history.
func buildReleased(t *testing.T) string {
	t.Helper()
	if path := os.Getenv("SHOAL_RELEASED_BIN"); path != "" {
		return path
	}
	return buildCommit(t, released)
}

// building makes parallel tests wait for one build instead of starting their own.
var building sync.Mutex

// buildCommit returns the path of a binary that is built from a commit in this repository's history. The
// binary stays in bin/releases for other tests and later runs.
func buildCommit(t *testing.T, commit string) string {
	t.Helper()
	testenv.Need(t, testenv.Request, testenv.Root)
	building.Lock()
	defer building.Unlock()
	root := checkout(t)
	binary := filepath.Join(root, "bin", "releases", commit, "shoal")
	if _, err := os.Stat(binary); err == nil {
		return binary
	}
	err := exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").Run()
	testenv.Need(t, testenv.Available("git and a full clone with release "+commit, err))
	source, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	run(t, root, "git", "archive", "-o", archive, commit)
	run(t, source, "tar", "-xf", archive)
	// An interrupted build must not leave a partial file under the final name.
	partial := fmt.Sprintf("%s.%d", binary, os.Getpid())
	stamp := "main.commit=" + commit[:7]
	if shoalrelease.Name(commit) != commit { // Releases before 0.4.0 report their commit as their version.
		stamp = "main.version=" + commit[:7]
	}
	run(t, source, "go", "build", "-buildvcs=false", "-trimpath", "-ldflags=-s -w -X "+stamp, "-o", partial, ".")
	if err := os.Rename(partial, binary); err != nil {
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
