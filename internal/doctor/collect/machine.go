// Package collect gathers the facts that package doctor evaluates: about the machine,
// its engine and kernel, the parts of the node, and the ports between this node and
// others.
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

	"shoal/internal/doctor"
	"shoal/network/netkit"
)

const (
	// diagnoseTime limits a whole diagnosis, peersTime the checks with other nodes,
	// diskTime the disk measurement, and askEngineTime each request to the engine.
	diagnoseTime  = 5 * time.Second
	peersTime     = 3 * time.Second
	diskTime      = 3 * time.Second
	askEngineTime = 2 * time.Second
)

// Engine is the part of the engine's API that the checks need.
type Engine interface {
	Info(ctx context.Context) (system.Info, error)
}

// Machine is the host of a node.
type Machine struct {
	engine  Engine
	dataDir string
	disk    diskLook
}

// NewMachine returns a Machine.
func NewMachine(engine Engine, dataDir string) *Machine {
	return &Machine{engine: engine, dataDir: dataDir, disk: newDiskLook()}
}

// Diagnose checks this machine and, if node is not nil, its state in the cluster and
// the connections to its peers. It changes nothing. f contains the facts that the
// caller already has.
func (m *Machine) Diagnose(ctx context.Context, f doctor.Facts, node *Node) []doctor.Finding {
	ctx, cancel := context.WithTimeout(ctx, node.limit(diagnoseTime))
	defer cancel()
	f.Now = time.Now()
	f.Name, _ = os.Hostname() // without a name the other checks are still useful
	var parts sync.WaitGroup
	parts.Go(func() { f.Engine = m.engineFacts(ctx) })
	parts.Go(func() { f.Kernel = kernelFacts() })
	parts.Go(func() { f.Disk = m.disk.look(ctx, m.dataDir) })
	if node != nil {
		facts := node.facts(ctx)
		f.Member = &facts
	}
	parts.Wait()
	return doctor.Diagnose(f)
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
		CgroupDriver: info.CgroupDriver, CgroupVersion: info.CgroupVersion, Warnings: info.Warnings,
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

// diskLook measures the disk of the data directory, once at a time: if the disk hangs,
// the measurement hangs, too.
type diskLook struct{ busy chan struct{} }

func newDiskLook() diskLook { return diskLook{make(chan struct{}, 1)} }

func (l diskLook) look(ctx context.Context, dir string) doctor.Disk {
	ctx, cancel := context.WithTimeout(ctx, diskTime)
	defer cancel()
	d := doctor.Disk{Dir: dir}
	select {
	case l.busy <- struct{}{}:
	case <-ctx.Done():
		d.Error = "a small write that was begun before has not reached the disk yet"
		return d
	}
	done := make(chan doctor.Disk, 1)
	go func() { // the next measurement waits for it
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
		d.Error = "a small write has not reached the disk for seconds"
	}
	return d
}

// syncs is how many writes are measured; the median counts.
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
	if err := os.Remove(file.Name()); err != nil { // without a name, the file disappears when it is closed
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
