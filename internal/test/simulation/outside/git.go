package outside

import (
	"slices"
	"strings"
	"sync"

	"github.com/go-git/go-git/v5/plumbing"
)

// defaultBranch is the branch that HEAD refers to in every repository.
const defaultBranch = "refs/heads/main"

// Git is a git server with the smart HTTP protocol, and with Gitea's API for commit statuses. A repository has a name such
// as "team/shop", and exists from its first use. Its default branch is main.
//
// Wherever a method takes a branch, it also accepts the full name of any ref, such as refs/tags/v1 or refs/pull/7/head.
type Git struct {
	server

	mu           sync.Mutex
	repositories map[string]*repository
}

type repository struct {
	objects  gitObjects
	refs     map[string]plumbing.Hash
	token    string
	statuses []CommitStatus
}

// CommitStatus is a status that a client has set on a commit.
type CommitStatus struct {
	Commit      string
	Context     string
	State       string
	Description string
}

// NewGit starts a git server without repositories at an address such as 127.0.0.1:0.
func NewGit(address string) (*Git, error) {
	g := &Git{repositories: map[string]*repository{}}
	if err := g.start(address, g.handler()); err != nil {
		return nil, err
	}
	return g, nil
}

// URL returns the URL for cloning a repository.
func (g *Git) URL(repo string) string { return "http://" + g.host + "/" + repo + ".git" }

// Commit adds a commit to a branch, and returns its hash. files has the complete content of the commit, by path. A new
// branch starts from the default branch. No two commits of a repository have the same hash.
func (g *Git) Commit(repo, branch string, files map[string]string) (hash string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.repository(repo)
	parent, ok := r.refs[refName(branch)]
	if !ok {
		parent = r.refs[defaultBranch]
	}
	stored := r.objects.addCommit(parent, files)
	r.refs[refName(branch)] = stored
	return stored.String()
}

// ForcePush creates or moves a branch, to a hash that Commit has returned for this repository. Commits that no branch
// contains can still be fetched by their hashes, as on GitHub.
func (g *Git) ForcePush(repo, branch, hash string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.repository(repo).refs[refName(branch)] = plumbing.NewHash(hash)
}

// DeleteBranch removes a branch.
func (g *Git) DeleteBranch(repo, branch string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.repository(repo).refs, refName(branch))
}

// Head returns the latest commit of a branch, or "" if there is no such branch.
func (g *Git) Head(repo, branch string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if hash, ok := g.repository(repo).refs[refName(branch)]; ok {
		return hash.String()
	}
	return ""
}

// RequireToken makes a repository private. A second call replaces the token.
func (g *Git) RequireToken(repo, token string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.repository(repo).token = token
}

// AddStatus sets a commit status, as a CI system does.
func (g *Git) AddStatus(repo string, status CommitStatus) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.repository(repo)
	r.statuses = append(r.statuses, status)
}

// Statuses returns the commit statuses of a repository, the oldest first.
func (g *Git) Statuses(repo string) []CommitStatus {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.repository(repo).statuses)
}

// repository returns a repository, and creates it if necessary. The caller must hold the lock.
func (g *Git) repository(name string) *repository {
	if g.repositories[name] == nil {
		g.repositories[name] = &repository{objects: gitObjects{}, refs: map[string]plumbing.Hash{}}
	}
	return g.repositories[name]
}

func refName(branch string) string {
	if strings.HasPrefix(branch, "refs/") {
		return branch
	}
	return "refs/heads/" + branch
}
