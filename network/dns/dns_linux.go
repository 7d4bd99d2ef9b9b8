package dns

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	zoneFile = "names.json"
	// saveEvery is the minimum interval between two writes of the DNS zone file, which is only a cache.
	saveEvery = time.Second
	// Files that list name servers for names outside of the cluster.
	resolvConf   = "/etc/resolv.conf"
	engineConfig = "/etc/docker/daemon.json"
)

// Server answers the DNS queries of a node's containers.
type Server struct {
	dir      string
	log      *zap.Logger
	zone     atomic.Pointer[Zone]
	trouble  atomic.Pointer[string]
	upstream upstream
	forwards queryLimiter // limits the number of concurrent forwarded queries
	conns    queryLimiter
	ctx      context.Context // the context of Run; canceling it stops the query handlers

	mu    sync.Mutex // serializes Set and Mute
	state *api.NodeState
	muted map[string]bool
	dirty chan struct{}
}

// New returns a DNS server that caches its zone in the directory dir.
func New(dir string, log *zap.Logger) *Server {
	return &Server{
		dir: dir, log: log, muted: map[string]bool{}, dirty: make(chan struct{}, 1),
		upstream: upstream{engine: serverFile{path: engineConfig}, host: serverFile{path: resolvConf}, self: netkit.Gateway},
	}
}

// Set rebuilds the DNS zone from a node state.
func (s *Server) Set(state *api.NodeState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state = state
	s.compile()
}

// Mute excludes the tasks of a node from DNS answers, or includes them again if mute is false.
func (s *Server) Mute(nodeID string, mute bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.muted[nodeID] == mute {
		return
	}
	s.muted = maps.Clone(s.muted)
	delete(s.muted, nodeID)
	if mute {
		s.muted[nodeID] = true
	}
	if s.state != nil {
		s.compile()
	}
}

func (s *Server) compile() {
	zone := Compile(s.state, s.muted)
	zone.omitIPv6(s.state.CutOffFromIPv6(netkit.CarriesIPv6))
	s.zone.Store(zone)
	select {
	case s.dirty <- struct{}{}:
	default:
	}
}

// Run serves DNS queries until ctx is canceled. Until the first call to Set, it uses the zone that was saved on disk.
func (s *Server) Run(ctx context.Context) error {
	s.ctx = ctx
	s.load()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.serve(ctx) })
	g.Go(func() error { return s.save(ctx) })
	return g.Wait()
}

func (s *Server) load() {
	path := filepath.Join(s.dir, zoneFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	z := &Zone{}
	if err == nil {
		err = json.Unmarshal(b, z)
	}
	if err != nil {
		s.log.Warn("cannot read the saved DNS records; waiting for the managers", zap.String("file", path), zap.Error(err))
		return
	}
	s.zone.CompareAndSwap(nil, z)
}

// save writes the DNS zone to its file after each change, until ctx is canceled.
func (s *Server) save(ctx context.Context) error {
	failing := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.dirty:
		}
		err := s.write()
		if err != nil && !failing {
			s.log.Error("cannot save DNS records; after a restart, older records are used until a manager responds", zap.Error(err))
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			_ = s.write() // Save the last changes. Write failures were already logged above.
			return nil
		case <-time.After(saveEvery):
		}
	}
}

func (s *Server) write() error {
	b, err := json.Marshal(s.zone.Load())
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(s.dir, zoneFile), b, 0o600)
}

// Clear removes the saved DNS zone file.
func (s *Server) Clear() error {
	if err := os.Remove(filepath.Join(s.dir, zoneFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
