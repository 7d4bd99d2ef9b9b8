package nodeadd

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// action is the main thing that happens to a host.
type action int

const (
	keep action = iota
	upgrade
	create
	joinAsManager
	joinAsWorker
)

// addsNode reports whether the host is not a node yet.
func (a action) addsNode() bool { return a != keep && a != upgrade }

// hostPlan is what the command will do on one host. If any host has problems, no host is changed.
type hostPlan struct {
	action         action
	installsDocker bool
	file           release.File // what to install; empty if the host keeps its version
	byCluster      bool         // set if the cluster's own upgrade installs the file
	publicAddr     netip.Addr   // what to record as the public address; zero for no change
	problems       []string
	warnings       []string
}

func (p *hostPlan) installsShoal() bool { return p.file.Name != "" }

func (p *hostPlan) refuse(format string, values ...any) {
	p.problems = append(p.problems, fmt.Sprintf(format, values...))
}

func (p *hostPlan) warn(format string, values ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, values...))
}

// planner decides what to do on hosts. It does no I/O.
type planner struct {
	source     source
	asManagers bool
	swarm      api.Swarm
	nodes      []swarm.Node // empty if the cluster does not exist yet
}

// planAll sets the plan of each host.
func (pl planner) planAll(hosts []*host) {
	for i, h := range hosts {
		h.plan = pl.plan(h.facts, i == 0)
		for _, earlier := range hosts[:i] {
			if earlier.facts.bootID == h.facts.bootID {
				h.plan.refuse("this is the same machine as %s: name each host once", earlier)
			} else if earlier.facts.hostname == h.facts.hostname {
				h.plan.warn("%s has the hostname %s, too, so commands will need node IDs", earlier, h.facts.hostname)
			}
		}
	}
}

func (pl planner) plan(f facts, isFirst bool) hostPlan {
	var p hostPlan
	if f.system != "Linux" || !f.hasSystemd {
		p.refuse("the host runs %s without systemd: this command needs Linux with systemd", f.system)
		return p
	}
	pl.planVersion(&p, f)
	switch {
	case f.isMember() && p.installsShoal():
		p.action = upgrade
		p.byCluster = f.canUpgradeItself()
	case f.isMember():
		p.action = keep
	case len(pl.nodes) == 0 && isFirst:
		p.action = create
	case pl.asManagers:
		p.action = joinAsManager
	default:
		p.action = joinAsWorker
	}
	if f.isMember() {
		pl.checkMember(&p, f)
	} else {
		planEngine(&p, f)
		checkKernelAndClock(&p, f)
		pl.checkNetwork(&p, f)
	}
	if f.engineIsSnap {
		p.warn(`Docker is a snap, which is not supported: it may not see project files and secrets; ` +
			`replace it with the package docker.io or docker-ce`)
	}
	if node, _ := findNode(pl.nodes, f.swarm.NodeID); needsPublicAddr(node, f.publicAddr) {
		p.publicAddr = f.publicAddr
	}
	if p.action != keep {
		checkDisk(&p, f)
		if f.running != "" && !f.unitActive {
			p.refuse("a shoal daemon runs outside of systemd: stop it, and start shoal.service instead")
		}
	}
	return p
}

// canUpgradeItself reports whether the daemon can take part in the cluster's upgrade. That upgrade goes back to the
// binary on the disk after a failure, so the daemon must be running that binary.
func (f facts) canUpgradeItself() bool {
	return isSameVersion(f.running, f.installed) && !release.IsTooOld(f.running) && !f.cannotUnpack
}

// isSameVersion reports whether two reported versions have the same release number. A build without a number has none.
func isSameVersion(a, b string) bool {
	first, firstErr := release.ParseVersion(a)
	second, secondErr := release.ParseVersion(b)
	return firstErr == nil && secondErr == nil && first == second
}

// binaryPath returns where the host has shoal, or will have it.
func (f facts) binaryPath() string { return cmp.Or(f.binary, "/"+release.BinaryPath) }

// prefix returns the directory above bin/shoal. ok is false if systemd would not find a unit below it.
func (f facts) prefix() (prefix string, ok bool) {
	prefix = strings.TrimSuffix(f.binaryPath(), "/bin/shoal")
	return prefix, release.IsInstallPrefix(prefix)
}

func (pl planner) planVersion(p *hostPlan, f facts) {
	current, wanted := release.Name(cmp.Or(f.running, f.installed)), pl.source.Version
	_, hasUsualPrefix := f.prefix()
	// Without a daemon or a package, the binary may be only a client, which has no unit.
	isComplete := f.running != "" || f.packageKind != "" && pl.source.release == nil
	switch {
	case isComplete && isSameVersion(current, wanted) && isSameVersion(f.installed, wanted):
	case release.IsOlder(wanted, current) && pl.source.release == nil:
		p.warn("shoal %s is newer than this client, and stays installed", current)
	case f.dataFormat > pl.source.DataFormat:
		p.refuse("cannot downgrade from %s to %s: the node has data format %d, and that release reads data formats up to %d",
			current, wanted, f.dataFormat, pl.source.DataFormat)
	case release.IsOlder(wanted, current):
		p.refuse("the host has shoal %s, and this command does not downgrade to %s", current, wanted)
	case release.IsTooOld(wanted):
		p.refuse("this client cannot install shoal %s: use the client of that release", wanted)
	case f.isMember() && len(pl.nodes) > 1 && release.IsTooOld(current):
		p.refuse("nodes of %s are too old for a rolling upgrade with this client: upgrade all nodes to %s first, with the client of %[2]s",
			current, release.OldestPeer)
	case f.isHeld:
		p.refuse(`the package shoal is held: run "apt-mark unhold shoal" there`)
	case !hasUsualPrefix:
		p.refuse("shoal is installed as %s: this command replaces it only in /usr/bin and /usr/local/bin", f.binary)
	default:
		var err error
		if p.file, err = pl.source.fileFor(f); err != nil {
			p.refuse("%v", err)
		}
	}
}

func (pl planner) checkMember(p *hostPlan, f facts) {
	node, isKnown := findNode(pl.nodes, f.swarm.NodeID)
	switch {
	case f.running == "":
		p.refuse(`the host is a node, but its daemon does not run: run "systemctl start shoal" there`)
	case f.swarm.LocalNodeState == swarm.LocalNodeStateLocked:
		p.refuse(`the manager is locked: run "shoal swarm unlock" there`)
	case len(pl.nodes) == 0:
		p.refuse("the host is a worker of an existing cluster: name one of its managers, too, or log in to it")
	case !isKnown:
		p.refuse(`the host is a node of another cluster, or was removed from this one: run "shoal swarm leave" there first`)
	case p.action == upgrade:
		if err := checkRestart(pl.nodes, node.ID); err != nil {
			p.refuse("%v", err)
		}
		if node.ManagerStatus != nil && countManagers(pl.nodes) < 3 {
			p.warn("with fewer than three managers, the cluster accepts no commands while this daemon restarts")
		}
	}
	if isKnown && pl.asManagers && node.Spec.Role != swarm.NodeRoleManager {
		p.warn(`the node stays a worker: "shoal node promote %s" changes that`, f.hostname)
	}
}

func planEngine(p *hostPlan, f facts) {
	p.installsDocker = f.engine == ""
	switch {
	case p.installsDocker && f.packageManager == "":
		p.refuse("Docker is missing, and the host has none of apt-get, dnf and zypper: install Docker 20.10 or newer")
	case p.installsDocker && f.hasNoEnginePackage:
		p.refuse("Docker is missing, and the host's repositories do not have it: install it first, see https://docs.docker.com/engine/install/")
	case isBefore(f.engine, 20, 10):
		p.refuse("Docker %s is too old: upgrade it to 20.10 or newer", f.engine)
	case f.engineSwarm != "" && f.engineSwarm != string(swarm.LocalNodeStateInactive):
		p.refuse(`the Docker engine is in swarm mode: move its services with "shoal import", or run "docker swarm leave" there`)
	}
}

// isBefore reports whether a version such as 6.1.0-18-amd64 is known to be lower than major.minor.
func isBefore(version string, major, minor int) bool {
	var got [2]int
	_, err := fmt.Sscanf(version, "%d.%d", &got[0], &got[1])
	return err == nil && slices.Compare(got[:], []int{major, minor}) < 0
}

func checkKernelAndClock(p *hostPlan, f facts) {
	switch {
	case isBefore(f.kernel, 4, 18):
		p.refuse("kernel %s is too old: use Linux 5.10 or newer", f.kernel)
	case isBefore(f.kernel, 5, 10):
		p.warn("kernel %s is not tested: use Linux 5.10 or newer", f.kernel)
	}
	const clock = "the clock differs from this machine's by %s: run a time service (chrony, systemd-timesyncd) on both"
	switch skew := f.clockAhead.Abs().Round(time.Second); {
	case skew >= time.Minute: // Certificates may appear not to be valid yet.
		p.refuse(clock, skew)
	case skew >= 5*time.Second:
		p.warn(clock, skew)
	}
}

// The default ports between nodes.
const (
	nodePort      = 2377
	wireGuardPort = 2378
	dataPathPort  = 4789
)

func (pl planner) checkNetwork(p *hostPlan, f facts) {
	udp := []int{nodePort, int(cmp.Or(pl.swarm.DataPathPort, dataPathPort))}
	open := fmt.Sprintf("%d/tcp, %d/udp and %d/udp", nodePort, udp[0], udp[1])
	if network := pl.swarm.WireGuard; network != nil {
		udp = append(udp, int(cmp.Or(network.Port, wireGuardPort)))
		open = fmt.Sprintf("%d/tcp and %d/udp", nodePort, udp[2])
	}
	if slices.Contains(f.tcp, nodePort) {
		p.refuse(`port %d/tcp is in use: "ss -ltnp" there shows the program`, nodePort)
	}
	for _, port := range udp {
		if slices.Contains(f.udp, port) {
			p.refuse(`port %d/udp is in use: "ss -lunp" there shows the program`, port)
		}
	}
	for _, port := range []int{80, 443} {
		if slices.Contains(f.tcp, port) {
			p.warn("port %d/tcp is in use, so this node cannot serve HTTP routes on it", port)
		}
	}
	if f.firewall != "" {
		p.warn("%s is active, and is not changed: it must allow %s from the other nodes", f.firewall, open)
	}
	if slices.ContainsFunc(pl.nodes, func(n swarm.Node) bool { return n.Description.Hostname == f.hostname }) {
		p.warn("the cluster already has a node named %s, so commands will need node IDs", f.hostname)
	}
}

// The free space that a host needs. An installation has up to four copies of shoal for a moment.
const (
	dataMB   = 100
	shoalMB  = 300
	dockerMB = 600
)

func checkDisk(p *hostPlan, f facts) {
	const full = "not enough disk space: %s has %d MB free, and needs %d MB"
	needed := 0
	if p.installsShoal() {
		needed += shoalMB
	}
	if p.installsDocker {
		needed += dockerMB
	}
	if f.freeProgramsMB < needed {
		p.refuse(full, "/usr", f.freeProgramsMB, needed)
	}
	if f.freeDataMB < dataMB {
		p.refuse(full, f.dataDir, f.freeDataMB, dataMB)
	}
}
