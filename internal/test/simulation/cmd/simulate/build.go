package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/internal/test/simulation/mutants"
	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
)

func build(ctx context.Context, output string, withMutants bool) error {
	if !withMutants {
		return runner.Build(ctx, output, "")
	}
	root, all, err := loadMutants()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	overlay, err := mutants.WriteOverlay(root, all, dir)
	if err != nil {
		return err
	}
	return runner.Build(ctx, output, overlay)
}

func loadMutants() (root string, all []mutants.Mutant, err error) {
	root, err = runner.RepositoryRoot()
	if err != nil {
		return "", nil, err
	}
	all, err = mutants.Load(root)
	return root, all, err
}

// prepareBinary returns a binary that contains the needed mutants: the given binary, or else a new one. A new binary
// is temporary, so that a later build cannot replace it during a long run.
func prepareBinary(ctx context.Context, given string, needed []mutants.Mutant, stdout io.Writer) (binary string, cleanup func(), err error) {
	binary = given
	cleanup = func() {}
	if given == "" {
		var dir string
		if dir, err = os.MkdirTemp("", "simulated"); err != nil {
			return "", nil, err
		}
		binary = filepath.Join(dir, "simulated")
		cleanup = func() { os.RemoveAll(dir) }
		fmt.Fprintln(stdout, "# building the simulation")
		err = build(ctx, binary, len(needed) > 0)
	}
	if err == nil && len(needed) > 0 {
		var names []string
		for _, mutant := range needed {
			names = append(names, mutant.Name)
		}
		err = mutants.CheckBinary(binary, names...)
	}
	if err != nil {
		cleanup()
		return "", nil, err
	}
	return binary, cleanup, nil
}
