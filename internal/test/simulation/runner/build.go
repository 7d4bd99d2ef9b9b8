package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const childPackage = "github.com/shoal-cluster/shoal/internal/test/simulation/cmd/simulated"

// Build compiles the program that plays stories into the file output. The working directory must be inside the
// repository. If overlay is not empty, it is the file for the -overlay flag of go build.
func Build(ctx context.Context, output, overlay string) error {
	dir, err := os.MkdirTemp("", "overlay")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if overlay, err = addClockOverlay(ctx, overlay, dir); err != nil {
		return fmt.Errorf("prepare the Go runtime: %w", err)
	}
	// -trimpath and CGO_ENABLED=0 are the settings of the Makefile, so the build cache is shared with its targets.
	args := []string{"build", "-tags", "faketime", "-buildvcs=false", "-trimpath", "-ldflags", "-s -w", "-o", output}
	if overlay != "" {
		args = append(args, "-overlay", overlay)
	}
	cmd := exec.CommandContext(ctx, "go", append(args, childPackage)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", childPackage, err, text)
	}
	return nil
}

// RepositoryRoot returns the closest directory with a go.mod file, starting at the working directory.
func RepositoryRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("no go.mod found: run this command inside the shoal repository")
		}
		dir = parent
	}
}
