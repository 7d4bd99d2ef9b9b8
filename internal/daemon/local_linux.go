package daemon

import (
	"path/filepath"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/network/dns"
	"github.com/shoal-cluster/shoal/network/floating"
	"github.com/shoal-cluster/shoal/network/inuse"
	"github.com/shoal-cluster/shoal/network/overlay"
	"github.com/shoal-cluster/shoal/network/plugin"
	"github.com/shoal-cluster/shoal/network/underlay"
	"github.com/shoal-cluster/shoal/network/wireguard"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/docker"
	"github.com/shoal-cluster/shoal/task/imagegc"
	"github.com/shoal-cluster/shoal/task/images"
	"github.com/shoal-cluster/shoal/task/lease"
	"github.com/shoal-cluster/shoal/task/logstore"
	"github.com/shoal-cluster/shoal/task/projectfiles"
	"github.com/shoal-cluster/shoal/task/usage"
	"github.com/shoal-cluster/shoal/task/volume"
)

// local contains the components that work without contact to other nodes: tasks and networks.
type local struct {
	attachments *plugin.Attachments
	plugin      *plugin.Plugin
	wireguard   *wireguard.Device // nil if this node does not support cluster networks
	underlay    *underlay.Device
	nodenet     *nodenet.Network
	net         network
	nameServer  nameServer
	mesh        *mesh
	engine      *docker.Engine
	inUse       *inuse.Watcher
	floating    *floating.Holder
	worker      *task.Worker
	startGate   *volume.StartGate
	leases      Leases
	logs        *logstore.Collector
	usage       *usage.Sampler
	images      *imagegc.Collector    // runs only if the node can contact the managers
	state       func() *api.NodeState // returns the last desired state from the managers; nil before the first state arrives
	session     sessionState
	log         *zap.Logger
}

// newLocal constructs the components that run this node's tasks and networks. The parameters for contacting
// the leader (ask) and for downloading from other nodes (from) are nil on a manager that is locked
// by autolock.
func (h *host) newLocal(
	id membership.Identity, state func() *api.NodeState, ask rpc.Target, from *downloads, outbox *session.Outbox,
) *local {
	l := &local{
		mesh:       h.mesh,
		engine:     h.engine,
		net:        noNetwork{},
		nameServer: noNameServer{},
		startGate:  &volume.StartGate{Resume: resumeWriting(ask)},
		leases:     h.leases,
		usage:      h.newUsage(state),
		images:     h.newImageGC(state, ask),
		state:      state,
		log:        h.log,
	}
	l.session.starts = h.metrics.Sessions
	h.addNetworks(l, id, ask)
	h.addWorker(l, state, from, outbox)
	return l
}

// addNetworks constructs the overlay, DNS, the network driver and the floating IPs.
func (h *host) addNetworks(l *local, id membership.Identity, ask rpc.Target) {
	dir := filepath.Join(h.cfg.DataDir, "network")
	l.attachments = plugin.NewAttachments(plugin.AttachmentsConfig{
		State:        l.state,
		Ask:          ask,
		Names:        h.engine.Networks.NamesAt,
		FailedStarts: h.engine.Networks.FailedStarts,
		Start:        h.engine.Tasks.Start,
		Log:          h.log,
	})
	var keys *wireguard.NodeKeys
	if h.mesh.networkless == "" && h.platform.Plane == nil {
		l.wireguard = newWireGuard()
		keys = wireguard.NewNodeKeys(l.wireguard, h.log)
		l.net = overlay.New(h.log.Named("overlay"),
			overlay.WithBridges(h.engine.Networks.Bridges), overlay.WithFirewalld(), overlay.WithEncryption(l.wireguard, keys))
		l.nameServer = dns.New(dir, h.log.Named("dns"))
	}
	h.addUnderlay(l, id, keys)
	l.plugin = plugin.New(plugin.Config{
		Socket:    h.platform.PluginSocket,
		Spec:      h.platform.PluginSpec,
		StateDir:  dir,
		Addresses: l.attachments,
		Ports:     containerPorts{h.mesh, h.engine, l.state},
		Closed:    l.net.Closed,
		Log:       h.log.Named("plugin"),
	})
	l.inUse = inuse.New(h.engine.Networks.Ranges, h.log)
	l.floating = floating.New(floating.Config{
		NodeID:   id.NodeID,
		Hostname: h.platform.Hostname(),
		Command:  h.cfg.AddressCommand,
		Log:      h.log.Named("address"),
	})
}

func (h *host) pathDisks() volume.PathDisks {
	return volume.PathDisks{Dir: filepath.Join(h.cfg.DataDir, "path-disks"), Mounts: h.engine.Volumes.Mounts}
}

// addWorker constructs the worker, which runs the tasks. It needs the network driver.
func (h *host) addWorker(l *local, state func() *api.NodeState, from *downloads, outbox *session.Outbox) {
	executor := task.Executor(h.engine.Tasks)
	if from != nil {
		executor = images.Executor{Executor: h.engine.Tasks, Fetcher: from.images}
		executor = projectfiles.Executor{Executor: executor, Store: h.engine.ProjectFiles, State: state, Managers: from.managers}
	}
	l.logs = logstore.NewCollector(logstore.NewStore(filepath.Join(h.cfg.DataDir, "logs"), usage.FileSystemOf, h.log), h.engine.Logs)
	guard := volume.NewExecutor(executor, h.engine.AllVolumes)
	guard.Disks = h.pathDisks()
	guard.Gate = l.startGate
	executor = l.logs.Observe(guard)
	l.worker = task.New(task.Config{
		Executor:        startedHook{l.images.Guard(h.engine.Images.WithMountedImages(executor)), l.plugin.Started},
		Report:          reportTo(l.usage.Report, l.logs.WithLastLines(outbox.Report)),
		StateDir:        workerDir(h.cfg.DataDir),
		Booted:          h.platform.Booted(),
		RestoreFiles:    h.engine.Files.RestoreFiles,
		FindPlainWriter: h.engine.PlainWriters.FindPlainWriter,
		RunHook:         h.engine.Commands.RunHook,
		Leases:          lease.NewKeeper(lease.Config{Machine: l.leases, Renew: outbox.Renew, Log: h.log}),
		Log:             h.log,
	})
	l.worker.Online(false) // The node is offline until a session with the leader starts.
}
