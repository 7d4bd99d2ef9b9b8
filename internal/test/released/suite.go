package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/releasetest"
)

// suite runs the end-to-end tests of the last release.
type suite struct {
	dir      string // dir has the release's source. It is outside the repository, where no check of the source finds it.
	binary   string
	timeout  time.Duration
	parallel int
}

// checkOut fills the directory. It makes a clone, because the release's upgrade tests build still earlier releases from
// the history. Those builds stay in this repository's bin/releases.
func (s suite) checkOut(ctx context.Context) error {
	root, err := git(ctx, "rev-parse", "--show-toplevel")
	if err != nil {
		return err
	}
	if _, err := git(ctx, "clone", "--quiet", "--shared", "--no-checkout", root, s.dir); err != nil {
		return err
	}
	if _, err := git(ctx, "-C", s.dir, "checkout", "--quiet", "--detach", releasetest.LastCommit); err != nil {
		return fmt.Errorf("%w: fetch the whole history", err)
	}
	builds := filepath.Join(root, "bin", "releases")
	return errors.Join(
		os.MkdirAll(builds, 0o755),
		os.Mkdir(filepath.Join(s.dir, "bin"), 0o755),
		os.Symlink(builds, filepath.Join(s.dir, "bin", "releases")),
	)
}

func git(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", strings.Join(args, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}

// run runs the tests that the flags select, and prints each result as it arrives.
func (s suite) run(ctx context.Context, accepted map[string]string, flags ...string) (*results, error) {
	fmt.Printf("Compiling the end-to-end tests of release %s\n", releasetest.LastNumber)
	args := []string{
		"test", "./internal/test/e2e", "-json", "-count=1", "-vet=off", "-trimpath",
		"-timeout", s.timeout.String(), "-parallel", strconv.Itoa(s.parallel),
	}
	cmd := exec.CommandContext(ctx, "go", append(args, flags...)...)
	cmd.Dir = s.dir
	// For these tests, SHOAL_RELEASED_BIN would have to be the release before the last one.
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "SHOAL_BIN="+s.binary, "SHOAL_RELEASED_BIN=")
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	r := newResults(accepted)
	if err := r.read(events, os.Stdout); err != nil {
		return nil, errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	if err := cmd.Wait(); err != nil && len(r.with(failed)) == 0 {
		return nil, fmt.Errorf("go test: %w", err)
	}
	return r, nil
}

// exactPattern returns the value of -run or -skip that matches exactly the named tests.
func exactPattern(names []string) string {
	var patterns []string
	for _, name := range names {
		patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^")+"$")
	}
	return strings.Join(patterns, "|")
}
