package releasetest

import (
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func TestBuild(t *testing.T) {
	testenv.Need(t, testenv.Programs("git", "tar"))
	root := t.TempDir()
	output := func(program string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = root
		out, err := cmd.CombinedOutput()
		check(t, err)
		return strings.TrimSpace(string(out))
	}
	write(t, filepath.Join(root, "go.mod"), []byte("module old\n"), 0o644)
	write(t, filepath.Join(root, "main.go"), []byte("package main\nvar commit string\nfunc main() { print(commit) }\n"), 0o644)
	output("git", "init")
	output("git", "add", ".")
	output("git", "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--no-gpg-sign", "-m", "release")
	commit := output("git", "rev-parse", "HEAD")
	write(t, filepath.Join(root, "main.go"), []byte("a later change"), 0o644)

	binary, err := Build(t.Context(), root, commit)
	check(t, err)
	if got := output(binary); got != commit[:7] {
		t.Errorf("the binary reports the commit %q, want %q", got, commit[:7])
	}
	if _, err := Build(t.Context(), root, LastCommit); !errors.Is(err, ErrNoCommit) {
		t.Errorf("got %v for a commit that the repository does not have", err)
	}
}
