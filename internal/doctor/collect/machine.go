// Package collect gathers the facts that package doctor evaluates: facts about the machine, its Docker Engine
// and kernel, the node's components, and the ports between this node and other nodes.
package collect

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/system"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/lb/nft"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/overlay"
)

const (
	// These are timeouts: diagnoseTime for each step of a diagnosis, peersTime for the checks with other nodes,
	// diskTime for the disk measurement, and askEngineTime for each request to Docker Engine.
	diagnoseTime  = 5 * time.Second
	peersTime     = 3 * time.Second
	diskTime      = 3 * time.Second
	askEngineTime = 2 * time.Second
)

// Engine is the subset of the Docker Engine API that the diagnostic checks need.
type Engine interface {
	Info(ctx context.Context) (system.Info, error)
}

// Machine runs the diagnostic checks on the host that a node runs on.
type Machine struct {
	engine  Engine
	dataDir string
	disk    diskProbe
}

// NewMachine returns a Machine.
func NewMachine(engine Engine, dataDir string) *Machine {
	return &Machine{engine: engine, dataDir: dataDir, disk: newDiskProbe()}
}

// Diagnose checks this machine and, if node is not nil, its state in the cluster and
// the connections to its peers. It changes nothing. f contains the facts that the
// caller already has.
func (m *Machine) Diagnose(ctx context.Context, f doctor.Facts, node *Node) []doctor.Finding {
	f.Now = time.Now()
	f.Name, _ = os.Hostname() // The other checks are still useful without a hostname.
	// The later steps load the machine. At the same time as the earlier ones, they would make those time out on a slow machine.
	m.measure(ctx, &f, node)
	experiment(ctx, &f, node)
	f.Kernel = kernelFacts()
	return doctor.Diagnose(f)
}

// measure adds the facts that depend on how soon the engine, the disk and the peers answer.
func (m *Machine) measure(ctx context.Context, f *doctor.Facts, node *Node) {
	ctx, cancel := context.WithTimeout(ctx, node.limit(diagnoseTime))
	defer cancel()
	var parts sync.WaitGroup
	parts.Go(func() { f.Engine = m.engineFacts(ctx) })
	parts.Go(func() { f.Disk = m.disk.look(ctx, m.dataDir) })
	if node != nil {
		f.Member = new(node.facts(ctx))
	}
	parts.Wait()
}

// experiment adds the facts for which the node sends test packets, creates a container or searches its disk.
func experiment(ctx context.Context, f *doctor.Facts, node *Node) {
	ctx, cancel := context.WithTimeout(ctx, node.limit(diagnoseTime))
	defer cancel()
	if node != nil {
		node.experiment(ctx, f.Member)
	}
	if f.IsShortOfSpace() {
		f.Uses = diskUses(ctx, f, node)
	}
}

func (m *Machine) engineFacts(ctx context.Context) doctor.Engine {
	ctx, cancel := context.WithTimeout(ctx, askEngineTime)
	defer cancel()
	info, err := m.engine.Info(ctx)
	if err != nil {
		return doctor.Engine{Error: err.Error()}
	}
	firewall := ""
	if info.FirewallBackend != nil {
		firewall = info.FirewallBackend.Driver
	}
	return doctor.Engine{
		Firewall: firewall, Version: info.ServerVersion, Swarm: string(info.Swarm.LocalNodeState), Driver: info.Driver,
		CgroupDriver: info.CgroupDriver, CgroupVersion: info.CgroupVersion, Warnings: info.Warnings, DataDir: info.DockerRootDir,
	}
}

func kernelFacts() doctor.Kernel {
	var k doctor.Kernel
	var uts unix.Utsname
	if unix.Uname(&uts) == nil {
		k.Release = unix.ByteSliceToString(uts.Release[:])
	}
	k.NetAdmin, k.NetRaw = netkit.Capable(unix.CAP_NET_ADMIN), netkit.Capable(unix.CAP_NET_RAW)
	if k.NetAdmin {
		missing, err := netkit.MissingFeatures()
		if err != nil {
			missing = map[string]string{"network namespaces": err.Error()}
		}
		k.Missing = missing
	}
	// Only test loading the nftables rules if no kernel feature is missing, because a missing feature is the
	// more useful finding.
	if k.NetAdmin && len(k.Missing) == 0 {
		k.Refused, k.RefusedIPv6 = refusedRules()
	}
	k.Forwarding = readNumber("/proc/sys/net/ipv4/ip_forward") == 1
	k.ForwardsNext = forwardsAtBoot(os.DirFS("/"))
	k.Conntrack, k.ConntrackMax = readNumber("/proc/sys/net/netfilter/nf_conntrack_count"), readNumber("/proc/sys/net/netfilter/nf_conntrack_max")
	k.BridgeNF = readNumber("/proc/sys/net/bridge/bridge-nf-call-iptables") == 1
	return k
}

// readNumber returns the number in a file, or 0 if there is none.
func readNumber(path string) int {
	b, _ := os.ReadFile(path)
	n, _ := strconv.Atoi(strings.TrimSpace(string(b)))
	return n
}

// diskProbe measures the disk that holds the data directory. It runs only one measurement at a time, because a
// measurement hangs if the disk hangs.
type diskProbe struct{ busy chan struct{} }

func newDiskProbe() diskProbe { return diskProbe{make(chan struct{}, 1)} }

func (l diskProbe) look(ctx context.Context, dir string) doctor.Disk {
	ctx, cancel := context.WithTimeout(ctx, diskTime)
	defer cancel()
	d := doctor.Disk{Dir: dir}
	select {
	case l.busy <- struct{}{}:
	case <-ctx.Done():
		d.Error = "a small test write from an earlier check has still not completed"
		return d
	}
	done := make(chan doctor.Disk, 1)
	go func() { // If this goroutine hangs, the next measurement waits for it.
		defer func() { <-l.busy }()
		d := d
		if err := measure(&d); err != nil {
			d.Error = err.Error()
		}
		done <- d
	}()
	select {
	case d = <-done:
	case <-ctx.Done():
		d.Error = "a small test write has not completed after several seconds"
	}
	return d
}

// syncs is the number of synced test writes whose latency is measured. The median is reported.
const syncs = 5

func measure(d *doctor.Disk) error {
	var st unix.Statfs_t
	if err := unix.Statfs(d.Dir, &st); err != nil {
		return err
	}
	d.Free, d.Total = st.Bavail*uint64(st.Bsize), st.Blocks*uint64(st.Bsize)
	d.FilesFree, d.FilesTotal = st.Ffree, st.Files
	file, err := os.CreateTemp(d.Dir, ".doctor-*")
	if err != nil {
		return err
	}
	defer file.Close()
	if err := os.Remove(file.Name()); err != nil { // Unlink the file now, so that it disappears when it is closed.
		return err
	}
	var took []time.Duration
	for range syncs {
		began := time.Now()
		if _, err := file.Write(make([]byte, 4096)); err != nil {
			return err
		}
		if err := file.Sync(); err != nil {
			return err
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	d.Sync = took[len(took)/2]
	return nil
}

// refusedRules test-loads the nftables tables of the overlay network and the routing mesh in temporary
// network namespaces. For each IP version, it returns the reason why the kernel rejects the tables, or "" if
// the kernel accepts them.
func refusedRules() (ipv4, ipv6 string) {
	try := func(f netkit.Family) string {
		err := netkit.TryRulesets(f, append(overlay.SampleRulesets(f), nft.SampleRuleset(f)))
		if err == nil {
			return ""
		}
		first, _, _ := strings.Cut(err.Error(), "\n")
		return first
	}
	var both sync.WaitGroup
	both.Go(func() { ipv4 = try(netkit.IPv4) })
	if netkit.CheckIPv6() == nil {
		both.Go(func() { ipv6 = try(netkit.IPv6) })
	}
	both.Wait()
	return ipv4, ipv6
}

// networkProblems returns the reasons why other nodes cannot set up their networks, keyed by hostname.
func networkProblems(v *store.View, self string) map[string]string {
	problems := map[string]string{}
	for n := range v.Nodes.All() {
		if n.ID != self && n.HasNetworkFailure() {
			problems[n.Description.Hostname] = n.Networkless
		}
	}
	return problems
}
