// Package control is the cluster's state as one caller may use it: it decides what they see and change,
// and writes the audit log. The operations of the API, which work with it, are in the packages
// clusterapi, networkapi, serviceapi, fileapi, admission and routeapi.
package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/audit"
	"shoal/lb/route"
)

// PortChecker asks the nodes which ports are in use outside the cluster.
type PortChecker interface {
	// InUse returns the owners of those ports that are taken. Ports of the routing mesh
	// and of the cluster's own tasks do not count. It asks all nodes at once, and
	// returns the answers so far when ctx ends.
	InUse(ctx context.Context, ports []api.Port) ([]NodePortOwner, error)
}

// NodePortOwner is a port that is taken on a node.
type NodePortOwner struct {
	Node string // hostname
	api.PortOwner
}

// Members reports the state of the managers, which is in raft and not in the store.
type Members interface {
	// Leader returns the node ID of the leader; "" if there is none.
	Leader() string
	// Reachable reports whether a manager was recently in contact.
	Reachable(nodeID string) bool
	// Applied returns the index of the last raft entry that is in the store.
	Applied() uint64
}

// PathReader asks nodes for their paths through the WireGuard network.
type PathReader interface {
	// NodePaths returns the Status or Error of each node, by ID.
	NodePaths(ctx context.Context, nodeIDs []string, measure bool) map[string]api.NodePaths
}

// LinkProber has nodes ask their links for addresses.
type LinkProber interface {
	// Taken returns those that another machine has, by the ID of each node that answered.
	Taken(ctx context.Context, all []netip.Prefix, nodeIDs []string) map[string][]api.TakenAddr
}

// Config contains the dependencies of Control.
type Config struct {
	Store   *store.Store
	Ports   PortChecker // nil: ports are not checked
	Images  ImageFinder // nil: images are not looked up
	Usage   UsageReader // nil: there are no figures
	Disks   DiskReader  // nil: there are none of disks
	Paths   PathReader  // nil: no paths are known
	Links   LinkProber  // nil: new addresses are not asked for
	Members Members     // nil: the state of managers is unknown
	// Autoscaling returns what the autoscaler sees of a service; see service.Autoscaler. Nil
	// if there is none.
	Autoscaling  func(serviceID string) (api.Autoscaling, bool)
	Certificates Certificates // nil: nothing is known of certificates
	Canaries     CanaryReader // nil: new versions end and stay by hand only
	Resolver     Resolver     // nil: nobody looks for the hosts of HTTP routes
	Facts        ImageFacts   // nil: policies can check only names and specs
	Volumes      VolumeNodes  // nil: no node answers about volumes
	Repositories Repositories // for stacks that follow one
	Builders     Builders     // nil: no node builds
	// Transferred returns the bytes of the present phase of an operation with volumes; nil: unknown.
	Transferred func(*api.VolumeOperation) uint64
	Log         *zap.Logger
}

// Control is what an operation works with. Its methods are safe for concurrent use.
type Control struct {
	*core
	caller access.Caller // whom it works for
	rights *access.Grant // what they may do; nil for everything
}

// core is what the Controls of all callers share.
type core struct {
	// Store is for what managers do by themselves. Requests change it with Update, which checks the
	// caller's rights and writes the audit log.
	Store   *store.Store
	Ports   PortChecker
	Images  ImageFinder
	Usage   UsageReader
	Disks   DiskReader
	Paths   PathReader
	Links   LinkProber
	Members Members
	Scaling func(serviceID string) (api.Autoscaling, bool)
	Log     *zap.Logger
	Now     func() time.Time

	// References is locked to remove secrets and configs, and shared by requests that
	// add references to them. The store alone would not detect the conflict: a
	// transaction that refers to an object does not change its version.
	References sync.RWMutex
	// writes is shared by all transactions but those with a precondition; see transact.
	writes sync.RWMutex

	Routing      sync.Mutex // guards Routes and claims
	Routes       *route.Compiler
	claims       map[string]claims // of services, by ID; see ClaimedByOthers
	Certificates Certificates
	Canaries     CanaryReader
	Facts        ImageFacts
	Resolver     Resolver
	Volumes      VolumeNodes
	Repositories Repositories
	Builders     Builders
	Transferred  func(*api.VolumeOperation) uint64

	// Followers has a channel for each git stack that this manager follows, by ID. It is closed once no commit is
	// being deployed, and none will be.
	Followers sync.Map

	refused *audit.Collector // see Refused
	lookups lookups          // see BeginLookup
}

// New returns a Control on a store.
func New(c Config) *Control {
	return &Control{core: &core{
		Store: c.Store, Ports: c.Ports, Images: c.Images, Usage: c.Usage, Disks: c.Disks, Paths: c.Paths, Links: c.Links, Members: c.Members, Scaling: c.Autoscaling, Routes: route.NewCompiler(), claims: map[string]claims{}, Certificates: c.Certificates, Canaries: c.Canaries, refused: audit.NewCollector(), Resolver: c.Resolver, Facts: c.Facts,
		Volumes: cmp.Or[VolumeNodes](c.Volumes, noVolumeNodes{}), Builders: c.Builders, Repositories: c.Repositories, Transferred: c.Transferred, Log: c.Log.Named("control"), Now: time.Now,
	}}
}

// View returns the current state of the store.
func (c *Control) View() *store.View { return c.Store.View() }

// Watch returns a feed of changes to objects of these kinds; see store.Feed.
func (c *Control) Watch(kinds ...api.Kind) *store.Feed { return c.Store.Watch(kinds...) }

// ErrOutOfSequence is the error for an update based on an older version of the object.
// Clients recognize its text and status 500, read the object again and retry.
var ErrOutOfSequence = errdefs.ErrUnknown.WithMessage("rpc error: code = Unknown desc = update out of sequence")

// uniqueRetries limits how often a transaction is repeated because another one took its
// name or port first. Each time, another request has succeeded.
const uniqueRetries = 50

// Update runs a transaction. If another one takes a unique key before it commits, fn
// runs again and sees that: it can choose another port, or return a better error.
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
	return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(format, args...))
}

// Unsupported returns the error for what Swarm can do and shoal cannot (status 501). The text is its subject and verb.
func Unsupported(format string, args ...any) error {
	return errdefs.ErrNotImplemented.WithMessage(fmt.Sprintf(format, args...) + " not supported by this version of shoal")
}

// NotFound returns the error for an object that does not exist, or that the caller may not see.
func NotFound(kind api.Kind, ref string) error {
	return errdefs.ErrNotFound.WithMessage(fmt.Sprintf("%s %s not found", kind, ref))
}

// ErrNoCluster means that the state is not known yet. The text is Swarm's.
var ErrNoCluster = errdefs.ErrUnavailable.WithMessage("This node is not a swarm manager. Manager is being prepared or has trouble connecting to the cluster.")
