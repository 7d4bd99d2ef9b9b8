package deploy

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// statusTimeout limits the time for "git status", so that a very large checkout does not delay a deployment.
const statusTimeout = 5 * time.Second

var commitHash = lazyregexp.New(`^([0-9a-f]{40}|[0-9a-f]{64})$`)

// CheckoutOf describes the git checkout that a folder is in. The result is zero if there is none, or if it has no commit.
// Only the state needs the git command. Changes outside the folder count, because a build context may be there.
func CheckoutOf(ctx context.Context, dir string) api.Checkout {
	root := checkoutRoot(dir)
	if root == "" {
		return api.Checkout{}
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	// The options keep git from writing its index, and from starting a file system monitor.
	git := exec.CommandContext(ctx, "git", "--no-optional-locks", "-c", "core.fsmonitor=false",
		"status", "--porcelain=v2", "--branch", "--untracked-files=normal")
	git.Dir = root
	status, err := git.Output()
	checkout := parseStatus(string(status))
	if err != nil {
		checkout = api.Checkout{Commit: headCommit(root)}
	}
	if !commitHash().MatchString(checkout.Commit) {
		return api.Checkout{}
	}
	return checkout
}

// checkoutRoot returns the top folder of the checkout that a folder is in, or "".
func checkoutRoot(dir string) string {
	for root := dir; ; root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, ".git")); err == nil {
			return root
		}
		if root == filepath.Dir(root) {
			return ""
		}
	}
}

func parseStatus(status string) api.Checkout {
	checkout := api.Checkout{State: api.CheckoutClean}
	for line := range strings.Lines(status) {
		if commit, ok := strings.CutPrefix(line, "# branch.oid "); ok {
			checkout.Commit = strings.TrimSpace(commit)
		} else if !strings.HasPrefix(line, "#") {
			checkout.State = api.CheckoutModified
		}
	}
	return checkout
}

// headCommit reads the current commit from git's files.
func headCommit(root string) string {
	head := readGitFile(worktreeGitDir(root), "HEAD")
	ref, isBranch := strings.CutPrefix(head, "ref: ")
	if !isBranch {
		return head
	}
	if commit := readGitFile(gitDir(root), ref); commit != "" {
		return commit
	}
	for line := range strings.Lines(readGitFile(gitDir(root), "packed-refs")) {
		if commit, name, _ := strings.Cut(strings.TrimSpace(line), " "); name == ref {
			return commit
		}
	}
	return ""
}
