package vm

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// cached returns a directory in the user's cache that script has filled. The script runs only if the directory
// does not exist yet. Its arguments are the directory, the URL of Debian's mirror, and args.
func cached(ctx context.Context, name, script string, args ...string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	key := sha256.Sum256([]byte(script))
	dir := filepath.Join(cache, "shoal-testbed", fmt.Sprintf("vm-%s-%x", name, key[:6]))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	mirror, err := testbed.DebianMirror(ctx)
	if err != nil {
		return "", err
	}
	// The directory gets its name when it is complete, so that no test uses the result of an interrupted script.
	part := dir + ".part"
	if err := errors.Join(os.RemoveAll(part), os.MkdirAll(part, 0o755)); err != nil {
		return "", err
	}
	if err := runScript(ctx, script, append([]string{part, mirror}, args...)...); err != nil {
		return "", fmt.Errorf("make %s from %s: %w", name, mirror, err)
	}
	return dir, os.Rename(part, dir)
}

// runScript runs a shell script. If the script fails, the error has the end of its output.
func runScript(ctx context.Context, script string, args ...string) error {
	cmd := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", script, "vm"}, args...)...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out[max(0, len(out)-2000):])
	}
	return nil
}
