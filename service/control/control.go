// Package control gives one API caller access to the cluster state. It decides what the caller may see and
// change, and writes the audit log. The API operations that use it are in the packages clusterapi,
// networkapi, serviceapi, secrets, admission and routeapi.
package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// PortChecker asks the nodes which of their ports are in use by processes that the cluster does not manage.
type PortChecker interface {
	// InUse returns the owners of the given ports that are already taken. Ports of the routing mesh and of
	// the cluster's own tasks do not count. It queries all nodes in parallel, and returns partial results
	// when ctx is done.
	InUse(ctx context.Context, ports []api.Port) ([]NodePortOwner, error)
}

// NodePortOwner identifies what is using a port on a node.
type NodePortOwner struct {
	Node string // hostname
	api.PortOwner
}

// Members reports the state of the managers, which comes from raft and not from the store.
type Members interface {
	// Leader returns the node ID of the leader; "" if there is none.
	Leader() string
	// Reachable reports whether there has been recent contact with a manager.
	Reachable(nodeID string) bool
	// Applied returns the index of the last raft entry that was applied to the store.
	Applied() uint64
}

// PathReader asks nodes how they reach each other through the WireGuard network.
type PathReader interface {
	// NodePaths returns each node's WireGuard path status or an error, by node ID.
	NodePaths(ctx context.Context, nodeIDs []string, measure bool) map[string]api.NodePaths
}

// LinkProber asks nodes to probe whether IP addresses are already in use on their local networks.
type LinkProber interface {
	// Taken returns the IP addresses that another machine already uses, keyed by the ID of each node that responded.
	Taken(ctx context.Context, all []netip.Prefix, nodeIDs []string) map[string][]api.TakenAddr
}

// Config contains the dependencies of Control, the object through which API operations read and change the
// cluster state.
type Config struct {
	Store   *store.Store
	Ports   PortChecker // if nil, port conflicts are not checked
	Images  ImageFinder // if nil, images are not looked up on nodes
	Usage   UsageReader // if nil, no usage metrics are available
	Disks   DiskReader  // if nil, no disk usage is available
	Paths   PathReader  // if nil, no WireGuard paths are available
	Links   LinkProber  // if nil, new floating IPs are not probed for conflicts
	Hosts   Hosts       // needed only for upgrades and reboots
	Members Members     // if nil, the state of the managers is unknown
	// Autoscaling returns the autoscaler's view of a service; see service.Autoscaler. It is nil if there is
	// no autoscaler.
	Autoscaling  func(serviceID string) (api.Autoscaling, bool)
	Certificates Certificates  // if nil, the status of HTTPS certificates is unknown
	Canaries     CanaryReader  // if nil, canaries are only promoted or aborted manually
	Traffic      TrafficReader // if nil, routes that answer with errors are not detected
	PortProber   PortProber    // if nil, only the readiness probes of tasks show closed ports
	Resolver     Resolver      // if nil, the host names of HTTP routes are not looked up in DNS
	Facts        ImageFacts    // if nil, policies can check only image names and service specs
	Volumes      VolumeNodes   // if nil, nodes cannot be queried about volumes
	Repositories Repositories  // for stacks that deploy from git
	Builders     Builders      // if nil, image builds are not available
	Content      ContentStore  // if nil, project files are stored in the Raft state
	Sandbox      Sandbox       // if nil, a change of variables cannot be deployed without the project's files
	// Transferred returns the number of bytes transferred in the current phase of a volume operation. If it
	// is nil, the number is unknown.
	Transferred func(*api.VolumeOperation) uint64
	// ImageProblems returns the images that are stored on too few nodes. If it is nil, this information is
	// not available.
	ImageProblems func() []api.ImageProblem
	// SoleImageHolders returns, by service ID, the only node that has the service's image. It may be nil.
	SoleImageHolders func() map[string]string
	// HeldImages returns the images that have yet to be copied off a node. It may be nil.
	HeldImages func(*api.Node) []api.HeldData
	// AwaitImages waits for the spare copies of a stack's built images; see imagecopies.Controller. It may be nil.
	AwaitImages func(ctx context.Context, stack string) (copying []string)
	// AnnounceUpdate is the orchestrator's method of that name. It may be nil.
	AnnounceUpdate func(serviceID string, next *swarm.ServiceSpec) (withdraw func())
	// Deployments has the logs of the deployments that this manager runs. If it is nil, clients run their deployments.
	Deployments *deployments.Logs
	Log         *zap.Logger
}

// Control is the handle through which an API operation reads and changes the cluster state for one caller.
// Its methods are safe for concurrent use.
type Control struct {
	*core
	caller access.Caller // the API caller that this Control acts for
	rights *access.Grant // the caller's permissions; nil means unrestricted
	// isRollback is set by ForRollback.
	isRollback bool
}

// core holds the dependencies, locks and caches that all API callers share. Each caller's own handle on the
// cluster state (Control) points to the same core.
type core struct {
	// Store is used directly only for changes that the managers make automatically. API requests must use
	// Update, which checks the caller's permissions and writes the audit log.
	Store   *store.Store
	Ports   PortChecker
	Images  ImageFinder
	Usage   UsageReader
	Disks   DiskReader
	Paths   PathReader
	Links   LinkProber
	Hosts   Hosts
	Members Members
	Scaling func(serviceID string) (api.Autoscaling, bool)
	Log     *zap.Logger
	Now     func() time.Time

	// References is write-locked to remove secrets and configs, and read-locked by requests that add
	// references to them. The store alone would not detect this conflict, because adding a reference to an
	// object does not change the object's version.
	References sync.RWMutex
	// writes is write-locked by transactions with a precondition, and read-locked by all other transactions;
	// see transact.
	writes sync.RWMutex

	Routing      sync.Mutex // guards Routes and claims
	Routes       *route.Compiler
	claims       map[string]claims // caches which HTTP requests each service's routes match, by service ID; see ClaimedByOthers
	Certificates Certificates
	Canaries     CanaryReader
	Traffic      TrafficReader
	PortProber   PortProber
	Facts        ImageFacts
	Resolver     Resolver
	Volumes      VolumeNodes
	Repositories Repositories
	Builders     Builders
	Content      ContentStore
	Deployments  *deployments.Logs
	Sandbox      Sandbox
	Transferred  func(*api.VolumeOperation) uint64

	// ImageProblems returns the images that are stored on too few nodes. It is nil if this information is not
	// available.
	ImageProblems func() []api.ImageProblem
	AwaitImages   func(ctx context.Context, stack string) (copying []string)

	AnnounceUpdate func(serviceID string, next *swarm.ServiceSpec) (withdraw func())

	SoleImageHolders func() map[string]string
	HeldImages       func(*api.Node) []api.HeldData

	// Followers has a channel for each stack that this manager deploys from git, keyed by ID. The channel is
	// closed when the manager has stopped watching the stack's repository and no deployment of a commit is
	// still running.
	Followers sync.Map
	// Backups has what this leader keeps in memory about each full backup and restore in progress, by its ID.
	Backups sync.Map
	// Preparations has the deployments that clients have not submitted yet.
	Preparations deployments.Preparations
	// GitPlanner is set while this manager deploys from git.
	GitPlanner atomic.Pointer[GitPlanner]
	// UnsentAlerts holds the open and past alerts that this leader has seen while there was no alert receiver.
	UnsentAlerts atomic.Pointer[api.Receiver]

	refused *audit.Collector // collects denied requests for the audit log; see Refused
	lookups lookups          // limits the requests to git repositories that callers can cause; see BeginLookup
}

// New returns a Control, the object through which API operations read and change the cluster state in the
// given store.
func New(c Config) *Control {
	return &Control{core: &core{
		Store: c.Store, Ports: c.Ports, Images: c.Images, Usage: c.Usage, Disks: c.Disks, Paths: c.Paths, Links: c.Links, Members: c.Members, Scaling: c.Autoscaling, Routes: route.NewCompiler(), claims: map[string]claims{}, Certificates: c.Certificates, Canaries: c.Canaries, refused: audit.NewCollector(), Resolver: c.Resolver, Facts: c.Facts,
		Volumes: cmp.Or[VolumeNodes](
			c.Volumes,
			noVolumeNodes{},
		), Builders: c.Builders, Repositories: c.Repositories, Transferred: c.Transferred, Log: c.Log.Named("control"), Now: time.Now,
		ImageProblems: c.ImageProblems, Traffic: c.Traffic, PortProber: c.PortProber, Hosts: c.Hosts, Content: c.Content,
		AwaitImages: c.AwaitImages,
		HeldImages:  c.HeldImages,
		Deployments: c.Deployments,
		Sandbox:     c.Sandbox,

		SoleImageHolders: c.SoleImageHolders,
		AnnounceUpdate:   c.AnnounceUpdate,
	}}
}

// View returns the current state of the store.
func (c *Control) View() *store.View { return c.Store.View() }

// Watch returns a feed of changes to objects of these kinds; see store.Feed.
func (c *Control) Watch(kinds ...api.Kind) *store.Feed { return c.Store.Watch(kinds...) }

// Await waits until a condition holds that depends only on objects of these kinds. It fails only if ctx ends.
func (c *Control) Await(ctx context.Context, holds func(*store.View) bool, kinds ...api.Kind) error {
	feed := c.Watch(kinds...)
	defer feed.Close()
	for {
		if v, _, _ := feed.TakeView(); holds(v) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
		}
	}
}

// ErrOutOfSequence is the error for an update based on an older version of the object.
// Clients recognize its text and status 500, read the object again and retry.
var ErrOutOfSequence = api.WithCode(errdefs.ErrUnknown.WithMessage("rpc error: code = Unknown desc = update out of sequence"), api.ReasonOutOfSequence)

// uniqueRetries limits how often a transaction is retried because a concurrent transaction took the same name
// or port first. Every retry means that another request has succeeded.
const uniqueRetries = 50

// Update runs a store transaction. If a concurrent transaction takes a unique key first, fn runs again on the
// new state, so that it can choose another port or return a more specific error.
func (c *Control) Update(ctx context.Context, fn func(tx *store.Tx) error) error {
	var err error
	for range uniqueRetries {
		var refused error
		err = c.transact(ctx, func(tx *store.Tx) error {
			refused = fn(tx)
			return refused
		})
		if refused != nil || !errors.Is(err, errdefs.ErrAlreadyExists) {
			break
		}
	}
	return err
}

// Invalid returns the error for a request that can never be accepted (status 400).
func Invalid(format string, args ...any) error {
	return badinput.Errorf(format, args...)
}

// Unsupported returns the error for a feature that Swarm supports and shoal does not (status 501). The format
// gives the subject and verb of the message, to which "not supported by this version of shoal" is appended.
func Unsupported(format string, args ...any) error {
	return errdefs.ErrNotImplemented.WithMessage(fmt.Sprintf(format, args...) + " not supported by this version of shoal")
}

// NotFound returns the error for an object that does not exist, or that the caller may not see.
func NotFound(kind api.Kind, ref string) error {
	return api.WithReason(errdefs.ErrNotFound.WithMessage(fmt.Sprintf("%s %s not found", kind, ref)), api.NotFound(kind, ref))
}

// ErrNoCluster means that this manager does not have the cluster state yet. The message is the same as Swarm's.
var ErrNoCluster = api.WithCode(
	errdefs.ErrUnavailable.WithMessage("This node is not a swarm manager. Manager is being prepared or has trouble connecting to the cluster."),
	api.ReasonNotManager,
)
