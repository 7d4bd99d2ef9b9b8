package api

import (
	"cmp"
	"encoding/hex"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// GitStack is a stack that is deployed from a git repository (GitOps). The leader deploys each new commit
// that the configured ref points to.
type GitStack struct {
	Meta
	GitSpec
	// Requester is the user who set the spec. Commits are deployed with that user's current permissions.
	Requester *Requester `json:",omitempty"`
	// Asked counts the requests to check the git repository for new commits immediately. Looked is the
	// sequence number of the last such request that has been handled.
	Asked, Looked uint64
	// PollOnly is set if the requests that are not yet handled only ask for a new commit. Any other request is a
	// recheck: it also asks to look for new images, and to retry a failed commit.
	PollOnly bool `json:",omitempty"`
	// PendingRecheck is the sequence number of a recheck that waits for the end of a deployment, or 0.
	PendingRecheck uint64 `json:",omitempty"`
	// RecheckProblem is the reason why the last recheck has not deployed a new image or retried the commit.
	RecheckProblem string `json:",omitempty"`
	// Given counts how often the spec has been set. Each time it is set, the current commit is deployed again.
	Given uint64
	// Problem is the reason why the last attempt to read the repository failed.
	Problem string `json:",omitempty"`
	// Last is the deployment of the newest commit. Live is the last successful deployment, without its output.
	Last *GitDeployment `json:",omitempty"`
	Live *GitDeployment `json:",omitempty"`
	// BranchCommit is set for the preview of a branch. It is the commit at which the original stack has last seen the branch.
	BranchCommit string `json:",omitempty"`
	// LostImages lists images that no available node has. The leader sets it after asking the nodes about
	// images that are in no registry.
	LostImages []LostImage `json:",omitempty"`
	// Waiting is the newest commit while its checks have not succeeded. Passed is the last commit whose checks have.
	Waiting *GitWait `json:",omitempty"`
	Passed  string   `json:",omitempty"`
	// Branches lists the branches that match PreviewBranches, by name. BranchProblem is the reason why it is not up to date.
	Branches      []GitBranch `json:",omitempty"`
	BranchProblem string      `json:",omitempty"`
}

// Kind implements Object.
func (*GitStack) Kind() Kind { return KindGitStack }

// AddRequest asks the leader to check the repository immediately; see PollOnly.
func (g *GitStack) AddRequest(pollOnly bool) {
	recheckWaits := g.Asked > g.Looked && !g.PollOnly
	g.PollOnly = pollOnly && !recheckWaits
	g.Asked++
}

// CheckFinished reports whether the given request to check the repository has been handled and no deployment is in
// progress.
func (g *GitStack) CheckFinished(asked uint64) bool {
	return g.Looked >= asked && (g.Last == nil || g.Last.State != GitDeploying || g.Problem != "")
}

// GitSpec holds the options of "stack deploy --git".
type GitSpec struct {
	Stack string
	URL   string
	Ref   string `json:",omitempty"` // a branch, tag or commit; "" for the repository's default branch
	Path  string `json:",omitempty"` // Path is the directory in the repository in which the deployment runs.
	// HostKey is the fingerprint of the SSH server's host key. If none is given, the first key that the
	// server presents is trusted.
	HostKey string `json:",omitempty"`
	// These fields hold names of secrets. Credentials is an SSH key or a token for the repository.
	// StatusToken is a token for reporting commit statuses, if that needs a different token. AgeKeys holds
	// the keys for encrypted files.
	Credentials string `json:",omitempty"`
	StatusToken string `json:",omitempty"`
	AgeKeys     string `json:",omitempty"`
	// StatusURL is the base URL of the API that accepts commit statuses. If it is "", it is derived from URL.
	StatusURL string `json:",omitempty"`

	// The remaining fields correspond to flags of "stack deploy". A stored entry of Env or Set is only a name if the
	// value is in the stack's variables.
	Files        []string      `json:",omitempty"` // If Files is empty, the default Compose file names are used.
	Env          []string      `json:",omitempty"`
	Set          []string      `json:",omitempty"`
	EnvFiles     []string      `json:",omitempty"`
	Profiles     []string      `json:",omitempty"`
	Prune        bool          `json:",omitempty"`
	Build        bool          `json:",omitempty"`
	ResolveImage string        `json:",omitempty"`
	Timeout      time.Duration `json:",omitempty"` // 0 for DefaultGitTimeout
	// Compose selects the semantics of Docker Compose instead of those of Swarm.
	Compose bool `json:",omitempty"`
	// WaitForChecks names the checks that must succeed on the git server before a commit is deployed.
	WaitForChecks []string `json:",omitempty"`

	// PreviewBranches has patterns for the branches that get a preview environment. PreviewAllow lists the privileges of
	// these previews, and PreviewTTL is their TTL, or 0 for the default.
	PreviewBranches []string      `json:",omitempty"`
	PreviewAllow    []string      `json:",omitempty"`
	PreviewTTL      time.Duration `json:",omitempty"`
	// PreviewOf is set by the leader if the stack is the preview of a branch. It names the original stack.
	PreviewOf string `json:",omitempty"`
}

// DefaultGitTimeout is how long services may take to converge after a commit is deployed, by default.
const DefaultGitTimeout = 15 * time.Minute

// Source returns the repository URL and a short commit hash, in the form that stack releases display.
func (s *GitSpec) Source(commit string) string { return s.URL + "#" + ShortCommit(commit) }

// Pinned reports whether the ref is a full commit hash, in which case the stack is never updated to another commit.
func (s *GitSpec) Pinned() bool {
	_, err := hex.DecodeString(s.Ref)
	return err == nil && len(s.Ref) == 40
}

// ShortCommit returns the first seven characters of a commit hash.
func ShortCommit(hash string) string { return hash[:min(len(hash), 7)] }

// GitDeployment is the deployment of one commit.
type GitDeployment struct {
	// Given identifies the version of the git stack's settings that was deployed. It is a copy of the counter
	// GitStack.Given, which increases each time the settings are set.
	Given     uint64
	Commit    string
	Subject   string `json:",omitempty"` // Subject is the first line of the commit message.
	Author    string `json:",omitempty"` // Author is the name of the commit's author.
	State     GitState
	StartedAt time.Time
	EndedAt   time.Time `json:",omitzero"`
	// ExitCode is the exit code of "stack deploy", and Reason is the first line of its error message.
	ExitCode int    `json:",omitempty"`
	Reason   string `json:",omitempty"`
	// Output is the last part of the deployment's output. Skipped is the number of bytes that were dropped before it.
	Output  string `json:",omitempty"`
	Skipped int    `json:",omitempty"`
	// Unreported is the reason why the git server did not accept the commit status.
	Unreported string `json:",omitempty"`
	// Rebuild is set if the commit was already deployed, and is deployed again because one of its images was lost.
	Rebuild bool `json:",omitempty"`
	// Asked is the value of GitStack.Asked when the deployment began.
	Asked uint64 `json:",omitempty"`
	// AskedAtEnd is its value when the deployment ended, and Release is the ID of the stack's last release then.
	AskedAtEnd uint64 `json:",omitempty"`
	Release    string `json:",omitempty"`
	// Rollbacks lists the IDs of the services' rollbacks that a user had requested before the deployment began, separated by commas.
	Rollbacks string `json:",omitempty"`
	// Retries counts how often a webhook has had the commit tried again with the same images.
	Retries int `json:",omitempty"`
	// Outages counts the attempts in a row that were refused because a registry did not answer.
	Outages int `json:",omitempty"`
	// NewImages is set if the commit is deployed again because of new images. It lists them, separated by commas.
	NewImages string `json:",omitempty"`
	// Unfetched lists the paths of the submodules and Git LFS files that could not be fetched. Tolerated lists
	// those that the stack has always been deployed without. Both have one path in each line.
	Unfetched string `json:",omitempty"`
	Tolerated string `json:",omitempty"`
}

// maxOutages ends the attempts after two and a half hours, because the registry may have been removed for good.
const maxOutages = 10

// AwaitsRegistry reports whether the leader tries the commit again, which was refused because a registry did not answer.
func (d *GitDeployment) AwaitsRegistry() bool {
	return d.State == GitRefused && !d.Rebuild && d.Outages > 0 && d.Outages < maxOutages
}

// String describes the state of the commit's deployment.
func (d *GitDeployment) String() string {
	text := "commit " + ShortCommit(d.Commit) + ": " + string(d.State)
	if d.Reason != "" {
		text += ": " + d.Reason
	}
	return text
}

// GitState is the state of a commit's deployment.
type GitState string

// These are the states of a deployment from git.
const (
	GitDeploying GitState = "deploying"
	GitDeployed  GitState = "deployed"
	GitRefused   GitState = "refused" // GitRefused means that the commit was rejected before anything was changed.
	GitFailed    GitState = "failed"
)

// GitStatus is the status that clients can read for a stack that is deployed from git.
type GitStatus struct {
	GitStack
	// Drift names the services that were changed or removed since the last commit was deployed.
	Drift []string `json:",omitempty"`
	// MissingImages names the services that cannot start tasks because their image is not available.
	MissingImages []string `json:",omitempty"`
	// Problems lists the services that are down, or do not run their current spec.
	Problems []ServiceProblem `json:",omitempty"`
}

// ServiceProblem says why a service does not run as it was deployed.
type ServiceProblem struct {
	Service string
	State   ServiceProblemState
	Why     string `json:",omitempty"`
}

// ServiceProblemState is the kind of a ServiceProblem.
type ServiceProblemState string

// These are the kinds of a ServiceProblem.
const (
	ServiceDown         ServiceProblemState = "down"      // No task runs.
	ServiceUnhealthy    ServiceProblemState = "unhealthy" // Some tasks run, but the service has a failure.
	ServiceUpdatePaused ServiceProblemState = "update paused"
	ServiceRolledBack   ServiceProblemState = "rolled back" // The newest image of its tag was rolled back.
	ServiceUpdating     ServiceProblemState = "updating"
	ServiceStarting     ServiceProblemState = "starting"
)

// GitFetch is a request to look up the commit that a git ref points to.
type GitFetch struct {
	URL, Ref    string
	HostKey     string
	Credentials secret.Bytes
	// If Guarded is true, the git fetch refuses to connect to loopback, unspecified and link-local IP
	// addresses, such as the cloud metadata service; see OnlyFromNode.
	Guarded bool
	// Dir is the directory to which the commit's files are written. No files are written if Dir is "", or if
	// the commit's hash equals the hash in the Have field.
	Dir  string
	Have string
	// ForBuild is true if the repository is for a build. Errors then give advice for builds instead of naming flags.
	ForBuild bool `json:",omitempty"`
	// Branches has patterns for the branches that the response lists, separated by spaces. A slice would make the type incomparable.
	Branches string `json:",omitempty"`
	// OwnRepositoryOnly withholds the credentials from submodules, and from a Git LFS server that the commit names.
	OwnRepositoryOnly bool `json:",omitempty"`
	// GuardsOthers is Guarded for the servers that the commit names, apart from that of the repository itself.
	GuardsOthers bool `json:",omitempty"`
}

// GitCommit describes the commit that a git ref points to. It is the response to a GitFetch request.
type GitCommit struct {
	Hash    string
	Subject string // Subject is set only if the commit's files were fetched.
	Author  string `json:",omitempty"` // Author is the name of the commit's author. It is set together with Subject.
	HostKey string
	// Refused is the reason why the commit can never be deployed, for example that it is too large. If it is
	// set, the commit's files were not written.
	Refused string `json:",omitempty"`
	// Unfetched lists the submodules and Git LFS files that could not be fetched.
	Unfetched []GitUnfetched `json:",omitempty"`
	// Branches has the commit of each branch that matches GitFetch.Branches, other than the branch of the ref itself.
	Branches map[string]string `json:",omitempty"`
}

// GitUnfetched is a submodule or Git LFS file that could not be fetched. A dangling symlink takes its place.
type GitUnfetched struct {
	Path   string // Path is relative to the root of the repository.
	Kind   string // Kind is "submodule" or "Git LFS file".
	Reason string
	// Tolerated is set if the stack has always been deployed without this path, so that its absence breaks nothing new.
	Tolerated bool `json:",omitempty"`
}

// GitJob describes the deployment of a commit to the process that performs the deployment.
type GitJob struct {
	GitSpec
	Commit string
	// Keys holds the age keys that decrypt encrypted files in the repository. They come from the secret named
	// in the AgeKeys field.
	Keys secret.Value
	// Unfetched lists the submodules and Git LFS files that the commit's directory does not have.
	Unfetched []GitUnfetched `json:",omitempty"`
	// RetryImages is set if a person or a webhook call has asked for this attempt, and not the polling.
	RetryImages bool `json:",omitempty"`
	// DryRun asks for a plan instead of a deployment.
	DryRun bool `json:",omitempty"`
	// IgnoredVariables names the variables of the stack that the settings of a dry run would replace or remove.
	IgnoredVariables []string `json:",omitempty"`
}

// ConvergeWithin returns how long the services may take to converge.
func (s *GitSpec) ConvergeWithin() time.Duration { return cmp.Or(s.Timeout, DefaultGitTimeout) }

// GitResult is the outcome of deploying one git commit.
type GitResult struct {
	ExitCode int
	Error    string
	// Began is true if the deployment started. It is false if the commit was rejected before anything was changed.
	Began bool
	// IsOutage is true if the commit was rejected while a registry did not answer.
	IsOutage bool `json:",omitempty"`
	// Plan is the result of a dry run.
	Plan *GitPlan `json:",omitempty"`
}

// AllGitPaths is the value of GitDeployment.Tolerated that stands for every path, such as a list that is too long to store.
const AllGitPaths = "/"
