package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// findClone returns the clone that a client was built in, or "" if that clone is gone or has another version by now.
// The working directory does not count, because its Makefile may be anyone's.
func findClone(executable string) string {
	executable, err := filepath.EvalSymlinks(executable)
	if err != nil {
		return ""
	}
	// "make build" writes to bin in the clone, and "make install-client" leaves a link.
	prefix := filepath.Dir(filepath.Dir(executable))
	for _, dir := range []string{prefix, filepath.Join(prefix, "share", "shoal", "source")} {
		dir, err := filepath.EvalSymlinks(dir)
		if err != nil || filepath.Base(filepath.Dir(executable)) != "bin" {
			continue
		}
		code, err := bounded.ReadFile(filepath.Join(dir, "cluster", "lib", "release", "version.go"), bounded.MaxFile)
		if err == nil && strings.Contains(string(code), fmt.Sprintf("const Number = %q", release.Number)) {
			return dir
		}
	}
	return ""
}

// buildInClone compiles shoal for a platform, and returns the binary.
func buildInClone(ctx context.Context, clone string, platform release.Platform) (_ []byte, err error) {
	dir, err := os.MkdirTemp("", "shoal-build-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	binary := filepath.Join(dir, "shoal")
	build := exec.CommandContext(ctx, "make", "-s", "build", "OUT="+binary)
	build.Dir = clone
	// The instruction sets are explicit, so that the user's own Go settings do not exclude the server's processor.
	build.Env = append(build.Environ(), "GOOS="+platform.OS, "GOARCH="+strings.TrimSuffix(platform.Arch, "v7"), "GOAMD64=v1", "GOARM64=v8.0", "GOARM=7")
	if output, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build shoal for %s in %s: %w\n    %s", platform, clone, err, lastLines(string(output)))
	}
	return bounded.ReadFile(binary, release.MaxFileSize)
}
