package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// overdue is how late a certificate renewal may be before doctor warns, because the managers may have been busy.
	overdue = 10 * time.Minute
	// rootNotice is how long before a root CA certificate expires doctor starts to warn.
	rootNotice = 30 * 24 * time.Hour
)

func (f *findings) certificate(c Certificate, now time.Time) {
	const subject = "node certificate"
	left := func(t time.Time) string { return formatDuration(t.Sub(now)) }
	switch {
	case now.After(c.To):
		f.fail(CheckCertificate, subject, "the certificate expired "+formatDuration(now.Sub(c.To))+" ago: other nodes reject connections from this node",
			"make sure that the clock is correct and a manager is reachable: the node then renews its certificate automatically; "+
				"the daemon's log says why the renewal failed")
	case now.Before(c.From):
		f.fail(
			CheckCertificate,
			subject,
			"the certificate becomes valid only in "+left(c.From)+": this node's clock is behind",
			"set the clock (chrony, systemd-timesyncd)",
		)
	case now.After(c.Renew.Add(overdue)):
		f.warn(
			CheckCertificate,
			subject,
			fmt.Sprintf("the certificate expires in %s and should have been renewed %s ago", left(c.To), formatDuration(now.Sub(c.Renew))),
			"make sure that the cluster has a leader and that it is reachable; the daemon's log says why the renewal failed",
		)
	default:
		text := "expires in " + left(c.To)
		if c.Renew.After(now) {
			text += ", will be renewed in " + left(c.Renew)
		}
		f.ok(CheckCertificate, subject, text)
	}
	if !c.RootsUntil.IsZero() && c.RootsUntil.Sub(now) < rootNotice {
		f.warn(CheckCertificate, "root certificate", "ends "+c.RootsUntil.Format(time.DateOnly), `run "shoal swarm ca --rotate" on a manager`)
	}
}

// formatDuration formats a duration with a suitable unit.
func formatDuration(d time.Duration) string {
	d = d.Abs()
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d days", int(d.Hours()/24))
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", int(d.Hours()))
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", int(d.Minutes()))
	}
	return d.Round(time.Millisecond).String()
}

// removed reports whether other nodes reject this node because it was removed from the cluster. In that case,
// all other checks of the peers are irrelevant.
func (f *findings) removed(self string, peers []Peer) bool {
	i := slices.IndexFunc(peers, func(p Peer) bool { return p.Outbound.TCP.Code == api.ReasonNodeRemoved })
	if i < 0 {
		return false
	}
	f.wasRemoved(self, peers[i].Name())
	return true
}

func (f *findings) wasRemoved(self, by string) {
	f.fail(CheckReach, self, "was removed from the cluster: "+by+" refuses connections from this node",
		`run "shoal swarm leave" on this node; to return to the cluster, join again with a token (run "shoal swarm join-token" on a manager)`)
}

// dataPath reports a data path address at which packets do not reach this node. An address that the host does
// not have is not an error in itself, because the host may be behind NAT.
func (f *findings) dataPath(self string, m *Member) {
	// The peer must use the same IP version as this node's data path address.
	uses := func(p Peer) bool { return strings.HasPrefix(p.DataPath, "[") == strings.Contains(m.Lacks, ":") }
	arrives := func(p Peer) bool { return uses(p) && p.Inbound.Tun.Tried && p.Inbound.Tun.Error == "" }
	lost := func(p Peer) bool { return uses(p) && p.Inbound.Tun.Error != "" }
	if m.Lacks != "" && slices.ContainsFunc(m.Peers, lost) && !slices.ContainsFunc(m.Peers, arrives) {
		*f = append(*f, Finding{
			Check:   CheckReach,
			Level:   Fail,
			Subject: self,
			Text:    "none of this node's interfaces has its data path address " + m.Lacks + ", and no packet sent to that address reaches this node",
			Todo:    `unless NAT is supposed to forward that address to this node, run "shoal swarm leave" on this node, and join again with the right --data-path-addr`,
			Reason:  &api.Reason{Code: api.ReasonWrongDataPath, Name: m.Lacks},
		})
	}
}

func (f *findings) reachability(self string, conflict bool, peers []Peer) {
	gone := func(p Peer) bool { return p.Outbound.TCP.Error != "" && p.Gossip == "gone" }
	if len(peers) > 1 && !slices.ContainsFunc(peers, func(p Peer) bool { return !gone(p) }) {
		f.fail(CheckReach, self, fmt.Sprintf("this node cannot reach any of the other %d nodes, and it is unlikely that they all "+
			"failed at once", len(peers)),
			"check the network of this host first: its cable or interface, routes and firewall; "+
				"do not remove any node or force a new cluster until the network works")
		return
	}
	for _, p := range peers {
		f.peer(self, conflict, p)
	}
}

// peer evaluates the checks of every port in both directions between this node and a peer. conflict is set if
// the leader rejects an IP address or a key of this node.
func (f *findings) peer(self string, conflict bool, p Peer) {
	if p.Apart {
		four, six := p.Name(), self
		if strings.HasPrefix(p.DataPath, "[") {
			four, six = six, four
		}
		f.fail(
			CheckReach,
			p.Name(),
			fmt.Sprintf("%s has only IPv4, and %s has only IPv6: their tasks cannot reach each other", four, six),
			four+" needs "+api.NeedsIPv6,
		)
		return
	}
	if p.Outbound.TCP.Code == api.ReasonWrongNode {
		f.warn(CheckReach, p.Name(), "another node now uses this node's address "+p.Addr,
			`if the old node no longer exists, for example because its host joined again or a backup was restored there, run `+
				Node{Name: p.ID, Manager: p.Manager}.removalCommands())
		return
	}
	before := len(*f)
	there, back := self+" -> "+p.Name(), p.Name()+" -> "+self
	// Inside the WireGuard network, only the firewalls on the two hosts themselves can block individual ports.
	open := func(todo string) string {
		if p.inside {
			return "a WireGuard path exists: make sure that interface shoalnet is up and that the host firewall allows all " +
				"traffic on it, both on this node and on " + p.Name()
		}
		return todo
	}
	todo := open(fmt.Sprintf("allow TCP %s inbound on %s and outbound on this node, including in firewalls and security groups "+
		"in between; make sure that the host is up", port(p.Addr), p.Name()))
	if strings.HasSuffix(p.Outbound.TCP.Error, "refused") {
		todo = fmt.Sprintf(
			`the host answers, but nothing is listening: start the daemon on %s ("systemctl start shoal"), or check whether a firewall rejects TCP %s`,
			p.Name(),
			port(p.Addr),
		)
		if p.Manager {
			todo += `; a manager may be locked after a restart: run "shoal swarm unlock" on that manager`
		}
	}
	f.probe(there, "TCP "+p.Addr, p.Outbound.TCP, todo)
	if p.Outbound.TCP.Error != "" {
		f.unreachablePeer(self, p)
		return
	}
	f.probe(back, "TCP port", p.Inbound.TCP, open(fmt.Sprintf("allow inbound TCP from %s on this host, both in its firewall and "+
		"in security groups in between", p.Name())))
	f.probe(there, "UDP "+p.Addr+" (gossip)", p.Outbound.UDP, open(fmt.Sprintf("allow UDP %s inbound on %s and outbound on this node", port(p.Addr), p.Name())))
	f.probe(back, "UDP port of gossip", p.Inbound.UDP, open(fmt.Sprintf("allow inbound UDP from %s on this host", p.Name())))
	switch { // During an address conflict, the tunnel probes may have gone to the wrong host.
	case conflict: // An IP address or key conflict of this node is reported by a separate doctor finding.
		return
	case p.Conflict:
		f.warn(CheckReach, p.Name(), "the node reports an IP address or a key of another node, so its tunnels were not checked", `run "shoal doctor" on that node`)
		return
	}
	f.probe(there, "UDP "+p.DataPath+" (tunnel)", p.Outbound.Tun, open(fmt.Sprintf("allow UDP %s inbound on %s and outbound on "+
		"this node; until then, tasks on the two nodes cannot reach each other", port(p.DataPath), p.Name())))
	f.probe(back, "UDP port of the tunnel", p.Inbound.Tun, open(fmt.Sprintf("allow inbound UDP %s from %s on this host; "+
		"until then, tasks on the two nodes cannot reach each other", port(p.DataPath), p.Name())))
	wire := fmt.Sprintf("UDP port %d (WireGuard)", p.WirePort)
	f.probe(there, wire, p.Outbound.Wire, open(fmt.Sprintf("allow UDP %d inbound on %s and outbound on this node; "+
		"until then, tasks on the two nodes cannot reach each other on encrypted networks", p.WirePort, p.Name())))
	f.probe(back, wire, p.Inbound.Wire, open(fmt.Sprintf("allow inbound UDP %d from %s on this host; "+
		"until then, tasks on the two nodes cannot reach each other on encrypted networks", p.WirePort, p.Name())))
	if len(*f) > before {
		return
	}
	tried := 0
	for _, probe := range []Probe{p.Outbound.UDP, p.Inbound.UDP, p.Outbound.Tun, p.Inbound.Tun} {
		if probe.Tried {
			tried++
		}
	}
	switch {
	case tried < 4:
		f.warn(CheckReach, p.Name(), "TCP works both ways; UDP could not be checked on every port (gossip says: "+p.Gossip+")", "make sure that the "+
			"daemons on both nodes have CAP_NET_RAW")
	case p.Gossip != "alive" && p.Gossip != "":
		todo := `run this check again in a moment; if the warning persists, run "shoal doctor" on that node`
		if p.Manager {
			todo += ": that node may be a manager with an old state of the cluster"
		}
		f.warn(CheckReach, p.Name(), "every port is open both ways, but gossip says: "+p.Gossip, todo)
	default:
		ports := fmt.Sprintf("TCP and UDP %s and UDP %s", port(p.Addr), port(p.DataPath))
		if p.Outbound.Wire.Tried && p.Inbound.Wire.Tried {
			ports += fmt.Sprintf(" and UDP %d", p.WirePort)
		}
		if ports += " both ways"; p.inside {
			ports += ", inside the WireGuard network"
		}
		f.ok(CheckReach, p.Name(), ports)
	}
}

// adviceForOpenPort is for a node that accepts a connection, but does not complete a check.
const adviceForOpenPort = "check the load, the clock and the daemon's log on both hosts, and run this check again; " +
	"if both hosts are healthy, the network may drop large packets, so check its MTU"

func (f *findings) probe(way, what string, p Probe, todo string) {
	switch {
	case p.IsOpen:
		f.fail(CheckReach, way, what+" is open, but the check failed: "+oneLine(p.Error), adviceForOpenPort)
	case p.Tried && p.Error != "":
		f.fail(CheckReach, way, what+": "+oneLine(p.Error), todo)
	}
}

// unreachablePeer reports what is known about a peer that cannot be reached over TCP, and therefore cannot be asked to
// test the opposite direction.
func (f *findings) unreachablePeer(self string, p Peer) {
	switch p.Gossip {
	case "alive":
		f.ok(CheckReach, p.Name(), "the node's daemon answers gossip, so UDP works both ways")
	case "gone":
		f.warn(CheckReach, p.Name(), "the node's host does not answer gossip probes either", "if the node is permanently lost, run "+
			Node{Name: p.Name(), Manager: p.Manager}.removalCommands())
	}
	f.warn(
		CheckReach,
		p.Name()+" -> "+self,
		"this direction could not be checked, because "+p.Name()+" cannot be asked to run the test",
		`run "shoal doctor" on that node`,
	)
}

func port(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

const (
	// A clock skew of skewNotice is noticeable in logs. With a skew of skewTrouble, new certificates may not
	// be valid yet, and the timeouts of services become wrong.
	skewNotice  = time.Second
	skewTrouble = time.Minute
)

func (f *findings) clocks(peers []Peer) {
	agree := 0
	for _, p := range peers {
		if p.Within == 0 {
			continue
		}
		// Subtract the measurement error, because network latency may explain part of the clock difference.
		skew := max(0, p.Skew.Abs()-p.Within)
		if skew < skewNotice {
			agree++
			continue
		}
		direction := "ahead of"
		if p.Skew < 0 {
			direction = "behind"
		}
		text := fmt.Sprintf("that node's clock is %s %s this node's clock", formatDuration(p.Skew), direction)
		todo := `run a time service (chrony, systemd-timesyncd) on both nodes, and compare their clocks with "date"`
		if skew >= skewTrouble {
			f.fail(CheckClock, p.Name(), text+": certificates may appear to be not yet valid, or expired", todo)
		} else {
			f.warn(CheckClock, p.Name(), text, todo)
		}
	}
	if agree > 0 {
		f.ok(CheckClock, fmt.Sprintf("%d of %d nodes", agree, len(peers)), "agree with this node's clock to within "+skewNotice.String())
	}
}

// behindNotice is how many raft log entries a manager may lag behind the leader before doctor warns.
const behindNotice = 1000

func (f *findings) raft(m *Member) {
	leader, name := "", ""
	var at uint64
	if m.Raft != nil {
		leader = m.Raft.Leader
	}
	for _, p := range m.Peers {
		if leader == "" {
			leader = p.Leader
		}
	}
	for _, p := range m.Peers {
		if p.ID == leader {
			name, at = p.Name(), p.Applied
		}
	}
	if leader == "" {
		f.fail(
			CheckRaft,
			"leader",
			"none of the reachable managers knows of a leader: tasks keep running, but the cluster cannot be changed",
			`start the managers that are down, or fix the network connection to them, until more than half of the managers are running; only if they are permanently lost, run "shoal swarm init --force-new-cluster" on a remaining manager, or, if no manager remains, run "shoal backup restore" on a new host`,
		)
		return
	}
	self := m.Raft != nil && m.Raft.State == "Leader"
	switch {
	case self:
		f.ok(CheckRaft, "leader", "this node is the leader")
	case name == "":
		f.ok(CheckRaft, "leader", leader+" leads")
	default:
		f.ok(CheckRaft, "leader", name+" leads")
	}
	if at > 0 && !m.Session && !self {
		f.fail(CheckCluster, "session", "the leader has no session with this node, and considers this node down",
			"see the reachability check above and the daemon's log on this node, which says why the managers cannot be reached")
	}
	if m.Raft == nil {
		return
	}
	switch applied := m.Raft.Applied; {
	case !self && at > applied+behindNotice:
		f.warn(CheckRaft, "log", fmt.Sprintf("this manager is %d entries behind the leader (%d of %d)", at-applied, applied, at),
			"if the lag does not decrease, check the disk's write time above, and the network connection to the leader")
	default:
		f.ok(CheckRaft, "log", fmt.Sprintf("the raft log is applied up to entry %d of %d; voting managers: %d", applied, max(m.Raft.Last, at), m.Raft.Voters))
	}
	f.quorum(m)
}

func (f *findings) drift(d Drift) {
	if d.Routes != "" {
		f.fail(
			CheckRoutes,
			"ports 80 and 443",
			d.Routes,
			`shoal starts listening on a port within a second after the port becomes free; "shoal http ls" lists the routes`,
		)
	}
	if d.OwnRouter != "" {
		f.ok(CheckRoutes, "ports 80 and 443", d.OwnRouter)
	}
	if !d.Known {
		f.warn(CheckDrift, "state", "the managers have not yet sent the desired state for this node", "see the reachability check above")
		return
	}
	before := len(*f)
	if d.Kept {
		f.warn(CheckDrift, "state", "no manager has answered since the host booted: "+
			"this node serves its last tasks, using the state saved on its disk", "see the reachability check above")
	}
	for _, what := range d.Unserved {
		f.fail(CheckDrift, "state", what, "bring a majority of the managers back")
	}
	const restored = "shoal restores the network configuration automatically within seconds; " +
		"if the problem persists, see the daemon's log, and look for another program that changes the host's firewall or routes"
	for _, n := range d.Network {
		f.fail(CheckDrift, "network", n, restored)
	}
	for _, n := range d.Mesh {
		f.fail(CheckDrift, "routing mesh", n, restored)
	}
	if d.Error != "" {
		f.warn(CheckDrift, "containers", "the containers could not be compared with the desired state: "+oneLine(d.Error), "see the engine check above")
	}
	for _, t := range d.Missing {
		f.warn(
			CheckDrift,
			t,
			"the task should be running on this node but has no running container",
			`the task may be about to be replaced: run this check again, then see "shoal node ps" on a manager`,
		)
	}
	for _, c := range d.Superseded {
		f.warn(
			CheckDrift,
			c,
			"the container is running but belongs to no current task on this node",
			`the container may be about to be stopped: run this check again; if the warning persists, run "docker rm -f `+
				c+`"`,
		)
	}
	if len(*f) == before {
		f.ok(CheckDrift, "state", "the kernel and the Docker engine match the desired state from the managers")
	}
}

func (f *findings) ports(held []HeldPort) {
	for _, p := range held {
		f.warn(CheckPorts, p.Port, "the port is published by a service, and is also held by "+p.Owner+" on this host: "+
			"connections from outside reach the service",
			"stop the program that holds the port, bind that program to another port, or publish the service on another port")
	}
}
