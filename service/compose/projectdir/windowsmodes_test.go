package projectdir

import (
	"io/fs"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func TestWindowsModes(t *testing.T) {
	testenv.Need(t, testenv.Programs("git"))
	setup := exec.Command("sh", "-ec", `git init -q; mkdir app; cd app; echo text >plain; echo text >marked; echo '#!/bin/sh' >script
		echo true >setup.sh; git add .; git update-index --chmod=+x marked; echo text >untracked`)
	setup.Dir = t.TempDir()
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	dir := filepath.Join(setup.Dir, "app")
	modes := ReadWindowsModes(dir)
	for name, want := range map[string]fs.FileMode{"plain": 0o644, "marked": 0o755, "script": 0o755, "setup.sh": 0o755, "untracked": 0o755, ".": 0o755} {
		if got := modes.Of(filepath.Join(dir, name)); got != want {
			t.Errorf("%s: got %o, want %o", name, got, want)
		}
	}
}
