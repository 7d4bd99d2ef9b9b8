package api

import (
	"cmp"
	"encoding/hex"
	"time"

	"shoal/internal/secret"
)

// GitStack is a stack that follows a repository: the leader deploys each commit that its ref comes to.
type GitStack struct {
	Meta
	GitSpec
	// Requester gave the spec. Commits are deployed with their present rights.
	Requester *Requester `json:",omitempty"`
	// Asked counts the requests to look at the repository at once, and Looked is the last that was served.
	Asked, Looked uint64
	// Given counts how often a spec was given. Each time, the present commit is deployed again.
	Given uint64
	// Problem is why the repository could not be read last time.
	Problem string `json:",omitempty"`
	// Last is the deployment of the newest commit, and Live the last one that has succeeded, without its output.
	Last *GitDeployment `json:",omitempty"`
	Live *GitDeployment `json:",omitempty"`
}

// Kind implements Object.
func (*GitStack) Kind() Kind { return KindGitStack }

// Settled reports whether a request to look was served, and no deployment is under way.
func (g *GitStack) Settled(asked uint64) bool {
	return g.Looked >= asked && (g.Last == nil || g.Last.State != GitDeploying || g.Problem != "")
}

// GitSpec is what "stack deploy --git" says.
type GitSpec struct {
	Stack string
	URL   string
	Ref   string `json:",omitempty"` // a branch, tag or commit; "" for the repository's default branch
	Path  string `json:",omitempty"` // the folder that the deployment runs in
	// HostKey is the fingerprint of the SSH server. If none is given, the first one that it shows counts.
	HostKey string `json:",omitempty"`
	// These name secrets: an SSH key or a token for the repository, a token for the statuses of commits if that
	// is another, and the keys of encrypted files.
	Credentials string `json:",omitempty"`
	StatusToken string `json:",omitempty"`
	AgeKeys     string `json:",omitempty"`

	// The others are flags of "stack deploy".
	Files        []string      `json:",omitempty"` // none: the usual names
	Env          []string      `json:",omitempty"`
	Set          []string      `json:",omitempty"`
	EnvFiles     []string      `json:",omitempty"`
	Profiles     []string      `json:",omitempty"`
	Prune        bool          `json:",omitempty"`
	Build        bool          `json:",omitempty"`
	ResolveImage string        `json:",omitempty"`
	Timeout      time.Duration `json:",omitempty"` // 0 for DefaultGitTimeout
}

// DefaultGitTimeout is how long the services of a commit may take to converge.
const DefaultGitTimeout = 15 * time.Minute

// Source names a commit of the repository, as releases show it.
func (s *GitSpec) Source(commit string) string { return s.URL + "#" + ShortCommit(commit) }

// Pinned reports whether the ref is the full hash of a commit, so that the stack never gets another commit.
func (s *GitSpec) Pinned() bool {
	_, err := hex.DecodeString(s.Ref)
	return err == nil && len(s.Ref) == 40
}

// ShortCommit returns the beginning of a commit's hash.
func ShortCommit(hash string) string { return hash[:min(len(hash), 7)] }

// GitDeployment is the deployment of one commit.
type GitDeployment struct {
	Given     uint64 // that of the spec
	Commit    string
	Subject   string `json:",omitempty"` // the first line of its message
	State     GitState
	StartedAt time.Time
	EndedAt   time.Time `json:",omitzero"`
	// ExitCode is that of "stack deploy", and Reason the first line of its error.
	ExitCode int    `json:",omitempty"`
	Reason   string `json:",omitempty"`
	// Output is the end of what it has printed, after Skipped bytes.
	Output  string `json:",omitempty"`
	Skipped int    `json:",omitempty"`
	// Unreported is why the repository's server has not taken the commit's status.
	Unreported string `json:",omitempty"`
}

// String says what became of the commit.
func (d *GitDeployment) String() string {
	text := "commit " + ShortCommit(d.Commit) + ": " + string(d.State)
	if d.Reason != "" {
		text += ": " + d.Reason
	}
	return text
}

// GitState is how far the deployment of a commit is.
type GitState string

// The states of deployments.
const (
	GitDeploying GitState = "deploying"
	GitDeployed  GitState = "deployed"
	GitRefused   GitState = "refused" // nothing was changed
	GitFailed    GitState = "failed"
)

// GitStatus is what can be read of a stack that follows a repository.
type GitStatus struct {
	GitStack
	// Drift names the services that were changed or removed since the last commit was deployed.
	Drift []string `json:",omitempty"`
}

// GitFetch asks for the commit that a ref is at.
type GitFetch struct {
	URL, Ref    string
	HostKey     string
	Credentials secret.Bytes
	// Guarded refuses the addresses of OnlyFromNode.
	Guarded bool
	// Dir gets the commit's files, unless it is "" or the commit is Have.
	Dir  string
	Have string
}

// GitCommit answers a GitFetch.
type GitCommit struct {
	Hash    string
	Subject string // only if its files were fetched
	HostKey string
	// Refused is why the commit can never be deployed, such as its size. Its files were not written.
	Refused string `json:",omitempty"`
}

// GitJob is the deployment of a commit, for the process that carries it out.
type GitJob struct {
	GitSpec
	Commit string
	Keys   secret.Value // the data of the secret AgeKeys
}

// ConvergeWithin returns how long the services may take to converge.
func (s *GitSpec) ConvergeWithin() time.Duration { return cmp.Or(s.Timeout, DefaultGitTimeout) }

// GitResult is how a GitJob has ended.
type GitResult struct {
	ExitCode int
	Error    string
	// Began is set unless the commit was refused before anything changed.
	Began bool
}
