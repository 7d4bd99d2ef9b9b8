// Command mkrelease builds the files of a release, for "make release" and "make package". It runs in the root of the
// repository. The same commit, settings and version of Go always give the same bytes.
package main

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	s, err := parseSettings(os.Args[1:])
	if err == nil {
		err = build(ctx, s, makeTools{s})
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
	fmt.Printf("shoal %s is in %s.\n", s.version, s.dir)
	if s.key == nil {
		fmt.Println("It is not signed: SIGNING_KEY is not set.")
	}
	if s.commit == "" {
		fmt.Println("It names no commit: the source has uncommitted changes, or is not a git clone.")
	}
}

// tools runs the programs that a release needs.
type tools interface {
	// install installs the files of a Linux node under a directory.
	install(ctx context.Context, tree string) error
	compile(ctx context.Context, p release.Platform, binary string) (*buildinfo.BuildInfo, error)
	// pack makes a .deb or an .rpm of a directory.
	pack(ctx context.Context, p release.Platform, tree, target string) error
}

// build writes a release. It replaces an earlier release in the directory only when the new one is complete.
func build(ctx context.Context, s settings, t tools) error {
	if err := checkReplaceable(s.dir); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "shoal-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	b := builder{settings: s, tools: t, work: work, nodeTree: filepath.Join(work, "node"), out: filepath.Join(work, "out")}
	if err := b.writeAll(ctx); err != nil {
		return err
	}
	return replace(s.dir, b.out)
}
