package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"

	sd "github.com/coreos/go-systemd/v22/daemon"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/console"
	"github.com/shoal-cluster/shoal/internal/daemon/features"
	"github.com/shoal-cluster/shoal/internal/doctor/collect"
	"github.com/shoal-cluster/shoal/internal/events"
	"github.com/shoal-cluster/shoal/internal/httpapi"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/metrics"
	"github.com/shoal-cluster/shoal/lb/proxy"
	"github.com/shoal-cluster/shoal/network/floating"
	"github.com/shoal-cluster/shoal/network/inuse"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/service/policy/facts"
	"github.com/shoal-cluster/shoal/task/docker"
	hostagent "github.com/shoal-cluster/shoal/task/host"
	"github.com/shoal-cluster/shoal/task/imagegc"
	"github.com/shoal-cluster/shoal/task/usage"
	"github.com/shoal-cluster/shoal/task/volume"
)

// Run runs a node until ctx is canceled, which is not an error, or until an essential component fails. It
// leaves the containers and the routing mesh running, and the next run takes them over.
func Run(ctx context.Context, cfg Config) error {
	log, err := newLogger(cfg.LogLevel)
	if err != nil {
		return err
	}
	defer func() { _ = log.Sync() }() // standard error may be a pipe that cannot be synced
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { _ = limitHeap(ctx) }() // The heap belongs to the process, in which RunOn may run many daemons.
	return withFilesToKeep(RunOn(ctx, cfg, hostPlatform(log), log), cfg.DataDir)
}

// RunOn is like Run, but uses the given platform and logger.
func RunOn(ctx context.Context, cfg Config, platform Platform, log *zap.Logger) (err error) {
	paths, err := apiPaths(cfg)
	if err != nil {
		return err
	}
	bare := networkless()
	if cfg.DataPlane, err = choosePlane(cfg.DataPlane, bare, log); err != nil {
		return err
	}
	if bare != "" {
		if err := checkNoLeftovers(); err != nil {
			return err
		}
		log.Warn("cluster networks are not available on this node; tasks that need a cluster network run on other nodes, and "+
			"published ports are forwarded to those nodes", zap.String("why", bare))
	}
	lock, err := cluster.LockDir(cfg.DataDir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Unlock() }()
	if err := hostagent.CheckUpgrade(cfg.DataDir); err != nil {
		return err
	}

	asked := notify.NewSet()
	user := proxy.New(log.Named("proxy"), userspace(cfg.DataPlane), asked.Add)
	certs := newCertificates()
	images := imagegc.OpenRecord(filepath.Join(cfg.DataDir, "pulled-images.json"), log)
	viewers := &consoleHandler{}
	web := platform.NewRouter(routerConfig(cfg.DataDir, cfg.Socket, certs, asked.Add, viewers, log.Named("router")))
	routing := newMesh(cfg.DataPlane, bare, platform.Plane, user, web, asked, log.Named("mesh"))
	leases := platform.NewLeases(platform.runDir("leases", cfg.DataDir))
	engine := docker.New(docker.Config{
		Host:             cfg.DockerHost,
		DNS:              []string{netkit.Gateway.String()},
		FilesDir:         platform.runDir("files", cfg.DataDir),
		StateDir:         cfg.DataDir,
		ContainerNetwork: platform.Containers,
		MaxOpenFiles:     platform.MaxOpenFiles,
		Gate:             leases.Gate,
		PortOwner:        portOwnerOutsideMesh(routing.ServesIPv6, user, web),
		Published:        routing.Published,
		Pulled:           images.Pulled,
		Log:              log,
		PlatformDigest:   facts.New().PlatformDigest,
	})
	defer func() { err = errors.Join(err, engine.Close()) }()

	g, ctx := errgroup.WithContext(ctx)
	hub := events.NewHub() // The event hub keeps running when the node joins or leaves a cluster, because its subscribers do too.
	machine := membership.Machine{
		Network:   platform.Network,
		InUse:     func(ctx context.Context) ([]api.Range, error) { return inuse.Find(ctx, engine.Networks.Ranges) },
		Features:  append(supportedFeatures(cfg, routing, log), addressFeatures(cfg)...),
		Underlay:  checkUnderlay,
		HostAddrs: floating.HostAddrs,
		Links:     newLinkProbe(cfg, log),
	}
	n := &node{Node: membership.NewNode(cfg.DataDir, engine.Conn, machine, log), machine: collect.NewMachine(engine.Conn, cfg.DataDir), dataPlane: cfg.DataPlane}
	watched := &prometheusHandler{node: n, engine: engine, images: newImagesSize(engine.Images.ImagesSize), router: web, addr: cfg.MetricsAddr}
	figures := metrics.New(cfg.Build.Version, watched.facts)
	monitor := watched.handler(figures)
	journal := audit.NewCollector()
	handler, err := httpapi.New(httpapi.Config{
		Endpoints:  features.Endpoints(),
		Journal:    journal,
		Monitor:    monitor,
		Node:       n,
		Logs:       n,
		Execs:      n,
		Tools:      n,
		Doctor:     n,
		Published:  n.published(routing),
		CheckSpace: volume.SpaceCheck(engine.Volumes.RootDir, platform.HostPath),
		Events:     hub,
		DockerHost: cfg.DockerHost,
		Breaker:    engine.Conn.Breaker,
		DNS:        []string{netkit.Gateway.String()},
		Build:      cfg.Build,
		Log:        log,
		Console: func(api http.Handler) (http.Handler, error) {
			return console.New(console.Config{API: api, Build: cfg.Build, Log: log})
		},
	})
	if err != nil {
		return err
	}
	deployments := httpapi.DeploymentHost(handler)
	if platform.Observer != nil {
		handler = platform.Observer.WrapAPI(handler)
	}
	if err := viewers.serve(handler, n, cfg.Build, log); err != nil {
		return err
	}
	h := &host{
		cfg:          cfg,
		platform:     platform,
		leases:       leases,
		features:     machine.Features,
		engine:       engine,
		mesh:         routing,
		certificates: certs,
		browsers:     viewers,
		events:       hub,
		api:          handler,
		deployments:  deployments,
		journal:      journal,
		metrics:      figures,
		images:       images,
		disk:         &engineDisk{find: engine.Conn.DataDirs},
		history:      usage.NewHistory(),
		log:          log,
	}
	// Open the API sockets before the node starts, so that a second daemon fails before it changes anything.
	// Requests wait until the node is ready.
	listeners, served, err := platform.OpenSockets(paths, cfg.DataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, served.Close()) }()
	guard := httpapi.NewClientAuth(n, ca.NewServerKey)
	n.apiPort = apiPort{fixedAddr: cfg.APIAddr, network: platform.Network, handler: handler, guard: guard, log: log}
	var apiListener net.Listener // nil if the API is not served over the network
	if cfg.APIAddr != "" {
		if apiListener, err = httpapi.ListenTLS(cfg.APIAddr, guard, log); err != nil {
			return fmt.Errorf("--api-addr: %w", err)
		}
	}
	var scrapes net.Listener // nil if metrics are not served over the network
	if cfg.MetricsAddr != "" {
		if scrapes, err = net.Listen("tcp", cfg.MetricsAddr); err != nil {
			return errors.Join(fmt.Errorf("--metrics-addr: %w", err), closeIfOpen(apiListener))
		}
	}
	g.Go(func() error { return web.Run(ctx) })
	g.Go(func() error {
		return n.Run(ctx, func(p membership.Plan) membership.Member { return n.adopt(h.newMember(p)) })
	})
	select {
	case <-n.Ready():
	case <-ctx.Done():
	}
	g.Go(func() error { return user.Run(ctx) })
	g.Go(func() error { return watched.images.run(ctx) })
	for _, l := range listeners {
		g.Go(func() error { return httpapi.Serve(ctx, l, handler, log) })
	}
	if apiListener != nil {
		g.Go(func() error { return httpapi.ServeTLS(ctx, apiListener, handler, guard, log) })
	}

	if scrapes != nil {
		g.Go(func() error { return httpapi.ServePublic(ctx, scrapes, monitor, log) })
	}

	if ctx.Err() == nil {
		exemptFromNeedrestart(ctx, log) // apt runs needrestart as soon as an upgraded daemon is ready.
		announceReady(cfg, log)
	}
	if err := g.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		log.Error("shoal failed", zap.Error(err))
		return err
	}
	log.Info("shoal stopped; containers and published ports stay up")
	return nil
}

func closeIfOpen(l net.Listener) error {
	if l == nil {
		return nil
	}
	return l.Close()
}

func announceReady(cfg Config, log *zap.Logger) {
	log.Info("shoal is up", zap.String("version", cfg.Build.Version), zap.Int("pid", os.Getpid()),
		zap.String("api", cfg.Socket), zap.String("engine", cfg.DockerHost), zap.String("data-plane", cfg.DataPlane), zap.String("data", cfg.DataDir))
	if _, err := sd.SdNotify(false, sd.SdNotifyReady); err != nil {
		log.Warn("cannot notify systemd", zap.Error(err))
	}
}

// newLogger returns a logger that writes human-readable lines to standard error.
func newLogger(level string) (*zap.Logger, error) {
	l, err := zapcore.ParseLevel(level)
	if err != nil {
		return nil, fmt.Errorf("--log-level %q: use debug, info, warn or error", level)
	}
	return zap.New(zapcore.NewCore(logEncoder(), zapcore.Lock(os.Stderr), l)), nil
}
