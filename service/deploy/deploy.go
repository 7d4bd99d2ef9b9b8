// Package deploy deploys stacks to a cluster, rolls them back and removes them.
//
// Plan compares a stack with the cluster and returns the operations that make the two equal. It changes nothing. Deploy
// also submits the plan to the leader, which runs it, and waits until the services have converged.
// The package prints nothing: it reports its progress as events.
//
// A stack comes from package compose, which reads Compose files.
package deploy

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// Deployer deploys stacks to one cluster, with the permissions of its API client. It is safe for concurrent use.
type Deployer struct {
	// Cluster is the connection to a manager. It is required.
	Cluster *client.Client
	// OnEvent is an optional callback that receives the deployment's progress events. It runs on the
	// goroutine that called the Deployer's method.
	OnEvent func(events.Event)
	// Explain returns the text for an error that becomes part of a warning or of another error. The default is err.Error().
	Explain func(err error) string
	// Ask lets the user decide a question before any service changes. It returns one of the question's choices, api.AnswerYes
	// if there are none, or an error such as ErrDeclined. If Ask is nil, a question refuses the change.
	Ask func(context.Context, api.Question) (api.Answer, error)
	// Yes continues after a question if Ask is nil, and reports the question as a Warning.
	Yes bool

	// answered has the questions that are not asked again.
	answered api.Answered
}

// Options control a deployment. The zero value deploys a stack and waits until its services have converged.
type Options struct {
	// NamesStack is set if the user has named the stack in the command, which a protected stack requires.
	NamesStack bool
	// onlyVariables is set if the stack is the result of a change of variables.
	onlyVariables bool

	// Prune removes the stack's services that the Compose file does not contain.
	Prune bool
	// SendsExactFiles replaces deployed project files even if they differ only in owners and modes that do not count.
	SendsExactFiles bool
	// IgnoreOrphans says that other Compose files define further services of the project.
	IgnoreOrphans bool
	// ResolveImage says when the registry is asked for the digest of an image. The default is ResolveAlways.
	ResolveImage planner.ResolveMode
	// KeepImagesAfterDown chooses the images of the services that "down" has removed as if these services still existed.
	KeepImagesAfterDown bool
	// RequireRegistry refuses the deployment if a registry that is asked does not answer. By default, only a tag
	// that the service has resolved before must be resolved again.
	RequireRegistry bool
	// RetryImages deploys images that services were rolled back from even if the deployment is unattended, and asks
	// the registry about them even with ResolveChanged.
	RetryImages bool
	// Unattended is set if no person has started the deployment, as for a commit in git. Such a deployment does not repeat
	// an update that was rolled back.
	Unattended bool
	// RegistryAuth returns the X-Registry-Auth header for an image. The cluster stores these credentials with the service.
	// If it is nil, services keep the credentials that they have.
	RegistryAuth func(ctx context.Context, image string) (string, error)
	// Build holds the options for building the images of services that have a build section in the Compose file.
	Build BuildOptions
	// RenewAnonymousVolumes lists the keys of the services that get new anonymous volumes. The old volumes are kept.
	RenewAnonymousVolumes []string
	// Preview, if set, deploys the stack as a preview environment of another stack.
	Preview *Preview
	// Allow lists what a preview environment with data may do despite its isolation.
	Allow []api.Allowance

	// IfIndex, if set, is the Index of an earlier deployment plan, which identifies the cluster state that
	// the plan was based on. Deploy then fails if that state has changed since the plan was made.
	IfIndex *uint64
	// Number is the result of Announce or AwaitTurn, if the deployment has begun before this call.
	Number uint64
	// OneOff is set if the deployment only starts the dependencies of a one-off command. It supersedes no deployment, and
	// rollbacks do not count it. It needs the Number from AwaitTurn, and fails with api.ReasonSuperseded or
	// api.ReasonStackBusy if another deployment has come in between.
	OneOff bool
	// Detach returns as soon as all services are created or updated. Services still wait for their dependencies, and for
	// the pre-update commands that they need. The leader continues the deployment.
	Detach bool
	// OnlySubmit returns as soon as the leader has stored the deployment.
	OnlySubmit bool
	// Timeout limits the wait for the services. 0 means no limit. The leader continues the deployment after the timeout,
	// unless it is Unattended.
	Timeout time.Duration
	// MayDeployNothing is set if the caller of AwaitTurn may succeed without calling Deploy. The deployment then counts as an
	// attempt only from its submission or its failure, so that such a success does not change the target of a rollback.
	MayDeployNothing bool
	// RollBackOnFailure reverts a failed deployment even if the failure action of a failed service is pause or continue.
	RollBackOnFailure bool
	// RestorePoints, if set, replaces the policy in the labels of the stack's services.
	RestorePoints api.PointPolicy
	// WithData makes a rollback return the stack's data, too, from the restore point of the release.
	WithData bool
	// KeepData leaves the data as it is even if the rollback undoes a restore.
	KeepData bool
	// FromPoint is the ID of the point for WithData. The default is the release's newest point.
	FromPoint string

	// OnlyNewWarnings omits the warnings about a Compose project that an earlier deployment has shown; see KnownWarnings.
	// The deployment's log still has them.
	OnlyNewWarnings bool
	// WarnOfOrphans warns of running services that the files do not define, with the advice for "shoal up".
	WarnOfOrphans bool
	// NoStartWarning omits the warning that the deployment starts a service that was stopped by hand.
	NoStartWarning bool
	// NoGitWarning omits the warning that the stack is deployed from git, and that the next commit overwrites it.
	NoGitWarning bool
	// Prior is the result of ReadPrior, if the caller has sent those requests together with its own.
	Prior *Prior
	// Decrypted holds the decrypted secret values that must be redacted from the stack's release history. It
	// may be nil.
	Decrypted *redact.Redactor
}

// Deploy builds the stack's images, plans the deployment and applies that plan. It records the result in the stack's
// release history, also if the cluster refuses the stack. It does not modify stack.
//
// If services do not converge, the error is a *RolloutError. If ctx ends after the plan was submitted, the cluster
// continues the deployment, and Deploy sends Detached. It then returns nil if all services were created or updated.
// Deploy fails with a conflict if a deployment of the
// stack that began later has taken over. A part of a project (compose.Stack.IsPartial) waits for earlier deployments.
func (d Deployer) Deploy(ctx context.Context, stack *compose.Stack, options Options) error {
	run, err := d.newDeployment(stack, options)
	if err != nil {
		return err
	}
	if err := run.begin(ctx); err != nil {
		return run.refuse(ctx, err)
	}
	if err := run.Prior.CheckProtection(ctx, run.stack, options); err != nil {
		return run.refuse(ctx, err)
	}
	if err := run.announceFiles(ctx); err != nil {
		return run.refuse(ctx, err)
	}
	if err := run.beginPreview(ctx); err != nil {
		return run.refuse(ctx, err)
	}
	// A token that is limited to a stack may only announce the deployment of a preview environment once the preview exists.
	_ = run.takeNumber(ctx)
	defer d.KeepAlive(ctx, run.stack.Name, run.Number)()
	if stack.IsPartial && options.Number == 0 && !options.OneOff {
		if err := run.awaitTurn(ctx); err != nil {
			return run.refuse(ctx, err)
		}
	}
	// Record the failure of an image build, too. Otherwise a rollback after the failure would undo the previous release.
	if err := cmp.Or(run.buildImages(ctx), ctx.Err()); err != nil {
		return run.refuse(ctx, err)
	}
	if err := run.renewPreview(ctx); err != nil {
		return run.refuse(ctx, err)
	}
	return run.launch(ctx, func() (*Plan, error) { return run.planWithNetworks(ctx) })
}

// deployment takes the steps that need files, a registry or the user, and hands the accepted plan to the leader.
// It lasts for a single call to a Deployer method.
type deployment struct {
	Deployer
	Options
	docker    *dockerclient.Client
	cluster   *client.Client
	condition *conditionalTransport

	// stack is a private copy of the stack's definition, because image builds and the conversion to a preview
	// environment modify it.
	stack *compose.Stack
	// id identifies the deployment and its release.
	id         string
	isRollback bool
	// fileWarnings collects the arguments of warnOfFiles.
	fileWarnings []string
	// asPreview is nil unless the stack is deployed as a preview environment of another stack.
	asPreview *stackPreview
	// auths caches the results of Options.RegistryAuth, which may run a credential helper.
	auths map[string]secret.Value
	// mounted says what has become of the relative paths.
	mounted []compose.MountedPath
	// shown collects the events before the submission, for the deployment's log.
	shown transcript
	// hasWaited is as in Turn.
	hasWaited bool
	// hasMetOutage is set if a registry has not answered about a tag that it has resolved before.
	hasMetOutage bool
	// known has the warnings to omit.
	known KnownWarnings
}

func (d Deployer) newDeployment(stack *compose.Stack, options Options) (*deployment, error) {
	options.ResolveImage = cmp.Or(options.ResolveImage, planner.ResolveAlways)
	if !options.ResolveImage.Valid() {
		return nil, fmt.Errorf("invalid mode %q for resolving images: use always, changed or never", options.ResolveImage)
	}
	transport := &conditionalTransport{next: d.Cluster}
	docker, err := dockerclient.NewClientWithOpts(
		dockerclient.WithHost(placeholderURL),
		dockerclient.WithHTTPClient(&http.Client{Transport: transport}),
		dockerclient.WithVersion(dockerAPIVersion),
	)
	if err != nil {
		return nil, err
	}
	run := &deployment{Deployer: d, Options: options, docker: docker, cluster: client.New(placeholderURL, transport), condition: transport}
	if p := options.Preview; p != nil {
		if stack.Name != p.Stack() {
			return nil, fmt.Errorf("a preview must be loaded under its own stack name %s, not as %s", p.Stack(), stack.Name)
		}
		run.asPreview = &stackPreview{of: p.Of, name: p.Name, ttl: p.TTL, withData: p.WithData, allowed: options.Allow}
	}
	run.OnEvent = func(e events.Event) {
		run.shown.add(e)
		if !run.isKnown(e) {
			d.emit(e)
		}
	}
	run.id, run.auths = api.NewID(), map[string]secret.Value{}
	run.stack, err = planner.CloneStack(stack)
	return run, err
}

// dockerAPIVersion is a version of the Docker Engine API that all releases of shoal support. Using a fixed
// version avoids the extra request for version negotiation.
const dockerAPIVersion = "1.50"

// placeholderURL is a dummy base URL for the deployment's API clients. Their requests actually go through the
// connection in Deployer.Cluster.
const placeholderURL = "http://shoal"

// begin checks that the cluster has not changed since the plan was made, if the caller asked for that check.
// It also warns if the stack is deployed from git, because the next commit will overwrite this deployment.
func (d *deployment) begin(ctx context.Context) error {
	if d.IfIndex != nil {
		d.condition.value.Store(new(fmt.Sprintf("%s=%d", d.stack.Name, *d.IfIndex)))
		// Check now whether the stack has changed since the plan was made. Write requests would also detect
		// that, but the deployment may not send any.
		if _, err := d.cluster.StackIndex(ctx, d.stack.Name); err != nil {
			return err
		}
	}
	d.usePrior(ctx)
	return nil
}

// Followed describes the git repository URL, and the branch or other ref if one is set, from which a stack is
// deployed.
func Followed(s *api.GitSpec) string {
	if s.Ref == "" {
		return s.URL
	}
	return s.Ref + " of " + s.URL
}

// ifIndex is the HTTP header that makes a request conditional on a stack's index (its version number). The
// cluster checks the index when it handles the request.
const ifIndex = "Shoal-If-Index"

// conditionalTransport adds the Shoal-If-Index header to HTTP requests for as long as an index value is set.
// The header makes a request fail if the stack has changed since that index was read.
type conditionalTransport struct {
	next  http.RoundTripper
	value atomic.Pointer[string]
	// deployment is the value of api.DeploymentHeader, or nil.
	deployment atomic.Pointer[string]
}

// RoundTrip implements http.RoundTripper.
func (t *conditionalTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if value := t.value.Load(); value != nil {
		r = r.Clone(r.Context())
		r.Header.Set(ifIndex, *value)
	}
	if value := t.deployment.Load(); value != nil {
		r = r.Clone(r.Context())
		r.Header.Set(api.DeploymentHeader, *value)
	}
	return t.next.RoundTrip(r)
}

// wrote takes the error of a write request and returns it unchanged. After the first successful write, it
// stops sending the Shoal-If-Index precondition: that write proves that the plan was up to date, and itself
// changes the stack's index. From then on, the deployment rejects individual services that other clients have
// changed.
func (d *deployment) wrote(err error) error {
	if err == nil {
		d.condition.value.Store(nil)
	}
	return err
}

func (d Deployer) emit(e events.Event) {
	if d.OnEvent != nil {
		d.OnEvent(e)
	}
}

func (d Deployer) warn(warnings ...string) {
	for _, text := range warnings {
		d.emit(events.Warning(text))
	}
}

func (d Deployer) explain(err error) string {
	if d.Explain == nil {
		return err.Error()
	}
	return d.Explain(err)
}
