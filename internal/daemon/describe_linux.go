package daemon

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/network/floating"
	"github.com/shoal-cluster/shoal/network/inuse"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/docker"
	"github.com/shoal-cluster/shoal/task/lease"
)

// liveTasksInterval is how often the processes of tasks are checked while the engine does not answer.
const liveTasksInterval = time.Second

// describer sends this node's description to the managers and keeps it up to date.
type describer struct {
	id          membership.Identity
	state       func() *api.NodeState
	features    []api.Feature
	lag         func(context.Context) []api.Feature
	hostNetwork hostnet.Network
	machine     func() api.Machine
	engine      *docker.Engine
	worker      *task.Worker
	processes   lease.Machine
	isBlocked   func(pid int) bool // see Platform.OutputIsBlocked
	credentials *ca.Credentials
	renewed     <-chan struct{}
	net         network
	networkless string
	inUse       *inuse.Watcher
	floating    *floating.Holder
	nodenet     *nodenet.Network
	outbox      *session.Outbox
	log         *zap.Logger
}

// supportedFeatures returns the capabilities that this daemon reports to the managers. If the daemon serves
// metrics over the network, one entry also contains the metrics address.
func supportedFeatures(cfg Config, routing *mesh, log *zap.Logger) []api.Feature {
	all := append(api.Features(), api.VersionFeature(cfg.Build.Version))
	if routing.holds {
		all = append(all, api.FeatureWake)
	}
	if routing.networkless == "" {
		if err := netkit.CheckIPv6(); err != nil {
			log.Info("containers on this node will not get IPv6 addresses", zap.NamedError("why", err))
		} else {
			all = append(all, api.FeatureIPv6)
		}
	}
	if cfg.MetricsAddr != "" {
		all = append(all, api.MetricsFeature(cfg.MetricsAddr))
	}
	return all
}

func (d *describer) run(ctx context.Context) error {
	words := make(chan docker.EngineStatus)
	var watch sync.WaitGroup
	defer watch.Wait()
	watch.Go(func() {
		docker.WatchHealth(ctx, d.engine.Conn, d.pingRarelyUntil, d.log, func(w docker.EngineStatus) {
			select {
			case words <- w:
			case <-ctx.Done():
			}
		})
	})
	ipv6 := notify.NewChan()
	watch.Go(func() {
		if err := netkit.WatchIPv6(ctx, ipv6.Notify); ctx.Err() == nil {
			d.log.Warn("cannot watch this host's IPv6 addresses; changes will be detected with a delay", zap.Error(err))
		}
	})
	h := session.Hello{Addr: d.id.AdvertiseAddr, DataPath: d.id.DataPathAddr, Networkless: d.networkless, Features: d.features}
	h.Machine = d.machine()
	known, looked, held := false, false, d.networkless != ""
	hasAnswered := false
	var probeAgain <-chan time.Time // nil while the engine answers
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case w := <-words:
			known = true
			describeEngine(&h, w)
			answers := h.EngineSilent == "" && h.EngineError == ""
			if answers && !hasAnswered { // An engine that has restarted may use another disk.
				h.Features = slices.Concat(d.features, d.lag(ctx))
			}
			hasAnswered = answers
		case <-probeAgain:
			probeAgain = nil
		case <-d.engine.Volumes.Mounts.Changed:
		case <-d.renewed:
		case <-d.net.WireGuardChanged():
		case <-d.net.ProblemChanged():
		case <-d.nodenet.EndpointsChanged():
		case <-ipv6:
			d.describeSecond(&h)
		case <-d.inUse.Changed:
			looked = true
			d.describeSecond(&h)
		case <-d.floating.Changed:
			held = true
			d.describeSecond(&h)
		}
		if h.EngineSilent == "" && h.EngineError == "" {
			h.LiveTasks, probeAgain = nil, nil
		} else if probeAgain == nil {
			h.LiveTasks = d.worker.LiveTasks(ctx, d.probeProcess)
			probeAgain = time.After(liveTasksInterval)
		}
		if !known || !looked || !held {
			continue // wait until the first node description is complete
		}
		h.Description.TLSInfo, h.WireGuard, h.Ranges = d.credentials.TLSInfo(), d.net.WireGuard(), d.inUse.Ranges()
		h.HostAddrs, h.HeldAddrs = d.floating.HostAddrs(), d.floating.HeldAddrs()
		h.Networkless, h.NetworklessCode = d.whyNetworkless()
		h.HungMounts = d.engine.Volumes.HungMounts()
		h.Endpoints = d.nodenet.Endpoints()
		d.outbox.Hello(h) // The node description is sent to the leader only if it differs from the previous description.
	}
}

// probeProcess implements task.ProcessProbe. A process that has exited, but that nothing has reaped yet, is still in
// its cgroup. It has no network namespace, though.
func (d *describer) probeProcess(containerID string, pid int) ([]netip.AddrPort, bool) {
	if !d.processes.Sees(lease.Lease{Container: containerID, PID: pid}) {
		return nil, false
	}
	if d.isBlocked != nil && d.isBlocked(pid) {
		return nil, false
	}
	listeners, err := d.engine.Tasks.Listeners(pid)
	return listeners, err == nil
}

// pingRarelyUntil lets a hanging engine be noticed a few seconds later if no other node could
// take over its tasks. An engine that exits is noticed as early as usual.
func (d *describer) pingRarelyUntil() <-chan struct{} {
	if s := d.state(); s == nil || len(s.Peers) > 0 {
		return nil
	}
	return d.engine.Conn.WatchEnded()
}

// describeSecond adds the node's addresses of the other IP version (IPv4 or IPv6) to its description. After
// an error, the previous addresses are kept.
func (d *describer) describeSecond(h *session.Hello) {
	second, err := d.id.SecondOn(d.hostNetwork)
	if err != nil {
		d.log.Warn("cannot find this node's second IP address for dual-stack networking", zap.Error(err))
		return
	}
	h.Second = second
}

// describeEngine adds the Docker engine's status to the node description. The engine's previous description
// is kept until a new one is available.
func describeEngine(h *session.Hello, e docker.EngineStatus) {
	h.EngineSilent, h.EngineError = e.Problem()
	if e.Description != nil {
		h.Description = *e.Description
	}
}

// whyNetworkless returns why this node's tasks cannot use the cluster's networks, or "" if they can.
func (d *describer) whyNetworkless() (string, api.ReasonCode) {
	if problem := d.net.Problem(); d.networkless == "" && problem != "" {
		return problem, api.ReasonNetworkFailed
	}
	return d.networkless, ""
}
