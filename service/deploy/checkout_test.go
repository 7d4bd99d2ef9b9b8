package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func TestCheckoutOf(t *testing.T) {
	testenv.Need(t, testenv.Programs("git"))
	dir := t.TempDir()
	git := func(args ...string) string {
		t.Helper()
		out, err := exec.Command("git", append([]string{"-C", dir, "-c", "user.name=dev", "-c", "user.email=dev@example.test"}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("git %v: %v: %s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	want := func(checkout api.Checkout) {
		t.Helper()
		if got := CheckoutOf(t.Context(), dir); got != checkout {
			t.Errorf("got %+v, want %+v", got, checkout)
		}
	}
	git("init")
	want(api.Checkout{})
	git("commit", "--allow-empty", "--message", "first")
	commit := git("rev-parse", "HEAD")
	want(api.Checkout{Commit: commit, State: api.CheckoutClean})
	if err := os.WriteFile(filepath.Join(dir, "new.txt"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	want(api.Checkout{Commit: commit, State: api.CheckoutModified})

	git("pack-refs", "--all")
	t.Setenv("PATH", "")
	want(api.Checkout{Commit: commit})
}
