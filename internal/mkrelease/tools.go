package main

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

const nfpm = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0"

// makeTools implements tools with the Makefile and nfpm.
type makeTools struct {
	settings
}

func (m makeTools) install(ctx context.Context, tree string) error {
	return run(ctx, nil, "make", "-s", "install", "VERSION="+m.version, "DESTDIR="+tree, "PREFIX=/usr")
}

func (m makeTools) compile(ctx context.Context, p release.Platform, binary string) (*buildinfo.BuildInfo, error) {
	fmt.Println("Building", p)
	// The instruction sets are explicit, so that the publisher's own Go settings do not exclude older processors.
	env := []string{"GOOS=" + p.OS, "GOARCH=" + strings.TrimSuffix(p.Arch, "v7"), "GOAMD64=v1", "GOARM64=v8.0", "GOARM=7"}
	if err := run(ctx, env, "make", "-s", "build", "VERSION="+m.version, "OUT="+binary); err != nil {
		return nil, err
	}
	return buildinfo.ReadFile(binary)
}

func (m makeTools) pack(ctx context.Context, p release.Platform, tree, target string) error {
	env := []string{
		"NUMBER=" + m.version,
		"ARCH=" + strings.Replace(p.Arch, "armv7", "arm7", 1),
		"TREE=" + tree,
		"SOURCE_DATE_EPOCH=" + strconv.FormatInt(m.time.Unix(), 10),
	}
	return run(ctx, env, "go", "run", nfpm, "package", "--config", "packaging/nfpm.yaml", "--target", target)
}

func run(ctx context.Context, env []string, program string, args ...string) error {
	command := exec.CommandContext(ctx, program, args...)
	command.Env = append(os.Environ(), env...)
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", command, err, output)
	}
	return nil
}
