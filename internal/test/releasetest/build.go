package releasetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ErrNoCommit means that git is not installed, or that the clone does not have the commit.
var ErrNoCommit = errors.New("building an earlier release needs git and a clone with the whole history")

// Build returns the path of a binary that is built from a commit of the repository in the directory root, which must
// be an absolute path. The binary stays in bin/releases for later calls.
func Build(ctx context.Context, root, commit string) (binary string, err error) {
	binary = filepath.Join(root, "bin", "releases", commit, "shoal")
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	if err := runIn(ctx, root, "git", "cat-file", "-e", commit+"^{commit}"); err != nil {
		return "", fmt.Errorf("%w: %w", ErrNoCommit, err)
	}
	dir, err := os.MkdirTemp("", "shoal-release-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	archive := filepath.Join(dir, "source.tar")
	if err := runIn(ctx, root, "git", "archive", "-o", archive, commit); err != nil {
		return "", err
	}
	if err := runIn(ctx, dir, "tar", "-xf", archive); err != nil {
		return "", err
	}
	// An interrupted build must not leave a partial file under the final name.
	partial := fmt.Sprintf("%s.%d", binary, os.Getpid())
	stamp := "main.commit=" + commit[:7]
	if err := runIn(ctx, dir, "go", "build", "-buildvcs=false", "-trimpath", "-ldflags=-s -w -X "+stamp, "-o", partial, "."); err != nil {
		return "", err
	}
	return binary, os.Rename(partial, binary)
}

func runIn(ctx context.Context, dir string, argv ...string) error {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, out)
	}
	return nil
}
