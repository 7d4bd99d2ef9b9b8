package doctor

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

var (
	now    = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	works  = Probe{Tried: true}
	silent = Probe{Tried: true, Error: "no packet arrives"}
)

// healthy returns the diagnostic facts of a manager that has two peers and no problems.
func healthy() Facts {
	open := Direction{TCP: works, UDP: works, Tun: works}
	peer := func(id, name, addr string) Peer {
		return Peer{
			ID: id, Hostname: name, Addr: addr + ":2377", DataPath: addr + ":4789", Manager: true, Gossip: "alive",
			Outbound: open, Inbound: open, Skew: 3 * time.Millisecond, Within: time.Millisecond, Leader: "b", Applied: 500, Session: id == "b",
		}
	}
	return Facts{
		Now: now, Name: "n1", State: Active, NodeID: "a",
		Engine: Engine{Version: "20.10.24+dfsg1", Swarm: "inactive", Driver: "overlay2", CgroupDriver: "systemd", CgroupVersion: "2"},
		Kernel: Kernel{Release: "6.1", NetAdmin: true, NetRaw: true, Forwarding: true, Conntrack: 10, ConntrackMax: 1000},
		Disk:   Disk{Dir: "/var/lib/shoal", Free: 10 << 30, Total: 20 << 30, FilesFree: 900, FilesTotal: 1000, Sync: time.Millisecond},
		Member: &Member{
			Certificate: Certificate{From: now.Add(-time.Hour), To: now.Add(90 * 24 * time.Hour), Renew: now.Add(50 * 24 * time.Hour), RootsUntil: now.AddDate(10, 0, 0)},
			Peers:       []Peer{peer("b", "n2", "10.0.0.2"), peer("c", "n3", "10.0.0.3")},
			Raft:        &Raft{State: "Follower", Leader: "b", Applied: 499, Last: 500, Voters: 3},
			Session:     true,
			Nodes:       []Node{{Name: "n1", Manager: true, Ready: true}, {Name: "n2", Manager: true, Ready: true}, {Name: "n3", Ready: true, Closed: "drained"}},
			Drift:       Drift{Known: true},
		},
	}
}

// encryption returns healthy diagnostic facts about network encryption, after applying change to them.
func encryption(change func(*Encryption)) *Encryption {
	e := &Encryption{KeySince: now.Add(-2 * time.Hour), Others: []Encrypted{{Name: "n2", Last: now.Add(-time.Minute)}, {Name: "n3"}}}
	if change != nil {
		change(e)
	}
	return e
}

func engineDisk(full uint64, gc int, stuck string) *EngineDisk {
	return &EngineDisk{FileSystem: api.FileSystem{Dir: "/var/lib/docker", Size: 100 << 30, Used: full << 30, Free: (100 - full) << 30}, ImageGC: gc, Stuck: stuck}
}

func conflict(use api.RangeUse, tasks int, evades bool) []api.RangeConflict {
	p := netip.MustParsePrefix("10.0.0.0/24")
	return []api.RangeConflict{{Network: "ingress", Subnet: p, Range: api.Range{Prefix: p, Use: use, Owner: "Docker network bridge"}, Tasks: tasks, Evades: evades}}
}

func TestHealthy(t *testing.T) {
	checks := map[string]bool{}
	for _, f := range Diagnose(healthy()) {
		checks[f.Check] = true
		if f.Level != OK || f.Todo != "" {
			t.Errorf("a healthy node: %+v", f)
		}
	}
	for _, c := range []string{CheckCluster, CheckEngine, CheckKernel, CheckDisk, CheckCertificate, CheckReach, CheckClock, CheckRaft, CheckNodes, CheckDrift} {
		if !checks[c] {
			t.Errorf("check %q says nothing: it may not have been made", c)
		}
	}
}

func TestFindings(t *testing.T) {
	slow := Probe{Tried: true, Error: "no answer", IsOpen: true}
	for name, tt := range map[string]struct {
		spoil func(f *Facts)
		check string
		level Level
		says  string // substring expected in the finding's subject, text or suggested fix
	}{
		"apart":   {func(f *Facts) { f.State, f.Member = NotInCluster, nil }, CheckCluster, OK, "not in a cluster"},
		"pending": {func(f *Facts) { f.State = Pending }, CheckCluster, Fail, "has had no contact with the managers"},
		"begins":  {func(f *Facts) { f.State, f.Since = Pending, f.Now.Add(-time.Second) }, CheckCluster, Warn, "just started"},
		"locked":  {func(f *Facts) { f.State, f.Member = Locked, nil }, CheckCluster, Fail, "shoal swarm unlock"},

		"engine gone":    {func(f *Facts) { f.Engine = Engine{Error: "dial:\n refused"} }, CheckEngine, Fail, "does not answer: dial: refused"},
		"engine old":     {func(f *Facts) { f.Engine.Version = "19.03.15" }, CheckEngine, Fail, "19.03.15 is too old"},
		"engine older":   {func(f *Facts) { f.Engine.Version = "20.9.1-ce" }, CheckEngine, Fail, "too old"},
		"engine odd":     {func(f *Facts) { f.Engine.Version = "dev" }, CheckEngine, Warn, `"dev"`},
		"engine new":     {func(f *Facts) { f.Engine.Version = "29.0-rc.1" }, CheckEngine, OK, "29.0-rc.1"},
		"internal names": {func(f *Facts) { f.Engine.Version = "26.1.2" }, CheckEngine, Warn, "26.1.3 or newer"},
		"before those":   {func(f *Facts) { f.Engine.Version = "25.0.4" }, CheckEngine, OK, "25.0.4"},
		"after those":    {func(f *Facts) { f.Engine.Version = "26.1.3-1" }, CheckEngine, OK, "26.1.3"},
		"long supported": {func(f *Facts) { f.Engine.Version = "23.0.15" }, CheckEngine, Warn, "internal"},
		"stopped":        {func(f *Facts) { f.State, f.LastLogged = Stopped, "disk full" }, CheckCluster, Fail, "journalctl -u shoal"},
		"swarm mode":     {func(f *Facts) { f.Engine.Swarm = "active" }, CheckEngine, Fail, "docker swarm leave"},
		"slow storage":   {func(f *Facts) { f.Engine.Driver = "vfs" }, CheckEngine, Warn, "overlay2"},
		"no cgroups":     {func(f *Facts) { f.Engine.CgroupDriver = "none" }, CheckEngine, Warn, "limits"},
		"engine warning": {func(f *Facts) { f.Engine.Warnings = []string{"WARNING: No swap limit support"} }, CheckEngine, Warn, "docker: No swap limit"},

		"no capability":  {func(f *Facts) { f.Kernel.NetAdmin = false }, CheckKernel, Warn, "CAP_NET_ADMIN"},
		"no raw sockets": {func(f *Facts) { f.Kernel.NetRaw = false }, CheckKernel, Warn, "CAP_NET_RAW"},
		"no vxlan":       {func(f *Facts) { f.Kernel.Missing = map[string]string{"vxlan": "not supported"} }, CheckKernel, Fail, "modprobe vxlan"},
		"no nftables":    {func(f *Facts) { f.Kernel.Missing = map[string]string{"nf_tables": "x"} }, CheckKernel, Fail, "modprobe nf_tables"},
		"snap":           {func(f *Facts) { f.Engine.DataDir = "/var/snap/docker/common/var-lib-docker" }, CheckEngine, Warn, "docker.io"},
		"off after boot": {func(f *Facts) { f.Engine.Firewall, f.Kernel.ForwardsNext = "nftables+firewalld", false }, CheckKernel, Warn, "/etc/sysctl.d/60-shoal.conf"},
		"no forwarding":  {func(f *Facts) { f.Kernel.Forwarding = false }, CheckKernel, Fail, "sysctl -w net.ipv4.ip_forward=1"},
		"conntrack full": {func(f *Facts) { f.Kernel.Conntrack = 950 }, CheckKernel, Fail, "nf_conntrack_max=2000"},
		"bridge filter":  {func(f *Facts) { f.Kernel.BridgeNF = true }, CheckKernel, OK, "br_netfilter"},

		"removed": {func(f *Facts) {
			f.Member.Peers[0].Outbound.TCP.Error = "403 node n1 is not allowed to connect: it was removed from the cluster"
			f.Member.Peers[0].Outbound.TCP.Code = api.ReasonNodeRemoved
		}, CheckReach, Fail, `run "shoal swarm leave" on this node`},
		"another node there": {func(f *Facts) {
			f.Member.Peers[0].Outbound.TCP.Error = "connect to 10.0.0.2:2377: peer is node x, expected b: permission denied"
			f.Member.Peers[0].Outbound.TCP.Code = api.ReasonWrongNode
		}, CheckReach, Warn, `"shoal node demote b", then "shoal node rm --force b"`},
		"follows others": {func(f *Facts) { f.Member.Peers[0].Gossip = "daemon down" }, CheckReach, Warn, `run "shoal doctor" on that node: that node may be a manager with an old state of the cluster`},
		"nodes":          {func(*Facts) {}, CheckNodes, OK, "3 of 3 nodes: are Ready"},
		"node down": {func(f *Facts) {
			f.Member.Nodes[2] = Node{Name: "n3", Down: true, DownSince: now.Add(-3 * time.Minute), Message: "no heartbeat for 15s", Closed: "drained"}
		}, CheckNodes, Fail, `if the node is permanently lost, run "shoal node rm n3"`},
		"since when": {func(f *Facts) {
			f.Member.Nodes[2] = Node{Name: "n3", Down: true, DownSince: now.Add(-3 * time.Minute), Message: "no heartbeat for 15s"}
		}, CheckNodes, Fail, "n3: is Down for 3 minutes: no heartbeat for 15s"},
		"whole seconds": {func(f *Facts) {
			f.Member.Nodes[2] = Node{Name: "n3", Down: true, DownSince: now.Add(-9642 * time.Millisecond)}
		}, CheckNodes, Fail, "n3: is Down for 10s"},
		"manager down": {func(f *Facts) { f.Member.Nodes[1] = Node{Name: "n2", Manager: true, Down: true} }, CheckNodes, Fail, `"shoal node demote n2", then "shoal node rm n2" on a manager that has a quorum`},
		"node without engine": {func(f *Facts) {
			f.Member.Nodes[2] = Node{Name: "n3", Down: true, NoEngine: true, Message: "Docker engine: refused"}
		}, CheckNodes, Fail, "systemctl restart docker"},
		"engine silent": {func(f *Facts) {
			f.Member.Nodes[2].NoEngine, f.Member.Nodes[2].Message = true, "Docker engine does not answer"
		}, CheckNodes, Warn, "n3: the node gets no new tasks: Docker engine does not answer"},
		"address of another node": {func(f *Facts) {
			f.Member.Nodes[2].Conflict = "data path address 192.0.2.1 is also used by node n1: give it another"
		}, CheckNodes, Fail, "n3: the node's data path address 192.0.2.1 is also used by node n1"},
		"address of another node, on a worker": {func(f *Facts) {
			f.Member.Nodes, f.Member.Conflict = nil, "data path address 192.0.2.1 is also used by node n1: give it another"
		}, CheckNodes, Fail, "give it another"},
		"node left": {func(f *Facts) { f.Member.Nodes[2] = Node{Name: "n3", Down: true, Left: true} }, CheckNodes, Warn, `"shoal node rm n3"`},
		"drained for nothing": {
			func(f *Facts) { f.Member.Nodes[2].HoldsUp = []string{"web", "api"} }, CheckNodes, Warn,
			`n3: the node is drained, but could run unschedulable tasks of these services: web, api`,
		},
		"and what to do":   {func(f *Facts) { f.Member.Nodes[2].HoldsUp = []string{"web", "api"} }, CheckNodes, Warn, `"shoal node update --availability active n3"`},
		"drain in the way": {func(f *Facts) { f.Member.Nodes[2].Staying = 2 }, CheckNodes, Warn, `"shoal node ps n3"`},
		"many down": {func(f *Facts) {
			for range 20 {
				f.Member.Nodes = append(f.Member.Nodes, Node{Name: "x", Down: true})
			}
		}, CheckNodes, Warn, "10 more: these nodes also have problems"},

		"encrypted":       {func(f *Facts) { f.Member.Encryption = encryption(nil) }, CheckEncryption, OK, "this node's key: is 2 hours old"},
		"spoke with":      {func(f *Facts) { f.Member.Encryption = encryption(nil) }, CheckEncryption, OK, "n2: the last WireGuard handshake was"},
		"nothing to tell": {func(f *Facts) { f.Member.Encryption = encryption(nil) }, CheckEncryption, OK, "1 of 2 nodes: no encrypted traffic has been sent"},
		"not possible":    {func(f *Facts) { f.Member.Encryption = &Encryption{Error: "no tun"} }, CheckEncryption, Fail, "cut off from other nodes: no tun"},
		"key not known":   {func(f *Facts) { f.Member.Encryption = encryption(func(e *Encryption) { e.KeySince = time.Time{} }) }, CheckEncryption, Warn, "do not know this node's WireGuard key yet"},
		"key too old": {func(f *Facts) {
			f.Member.Encryption = encryption(func(e *Encryption) { e.KeySince = now.Add(-72 * time.Hour) })
		}, CheckEncryption, Warn, "3 days old"},
		"other has none": {func(f *Facts) {
			f.Member.Encryption = encryption(func(e *Encryption) { e.Others[0].NoKey = "no IPv6" })
		}, CheckEncryption, Warn, "n2: the node cannot encrypt traffic: no IPv6"},
		"other is deaf": {func(f *Facts) { f.Member.Encryption = encryption(func(e *Encryption) { e.Others[1].Unsaid = true }) }, CheckEncryption, Fail, "n3: encrypted packets were sent to the node"},
		"wire closed": {func(f *Facts) {
			p := &f.Member.Peers[0]
			p.WirePort, p.Outbound.Wire, p.Inbound.Wire = 4790, silent, works
		}, CheckReach, Fail, "allow UDP 4790 inbound on n2"},

		"wire open": {func(f *Facts) {
			p := &f.Member.Peers[0]
			p.WirePort, p.Outbound.Wire, p.Inbound.Wire = 4790, works, works
		}, CheckReach, OK, "UDP 4789 and UDP 4790 both ways"},

		"disk broken":               {func(f *Facts) { f.Disk.Error = "read-only" }, CheckDisk, Fail, "read-only"},
		"no space":                  {func(f *Facts) { f.Disk.Error = "write x: no space left on device" }, CheckDisk, Fail, "free up disk space"},
		"disk full":                 {func(f *Facts) { f.Disk.Free = 1 << 20 }, CheckDisk, Fail, "1MiB of 20GiB"},
		"disk filling":              {func(f *Facts) { f.Disk.Free = 500 << 20 }, CheckDisk, Warn, "500MiB"},
		"no inodes":                 {func(f *Facts) { f.Disk.FilesFree = 1 }, CheckDisk, Fail, "1 of 1000 inodes"},
		"disk slow":                 {func(f *Facts) { f.Disk.Sync = 80 * time.Millisecond }, CheckDisk, Warn, "80ms"},
		"disk stuck":                {func(f *Facts) { f.Disk.Sync = 2 * time.Second }, CheckDisk, Fail, "2s"},
		"worker's disk may be slow": {func(f *Facts) { f.Disk.Sync, f.Member.Raft = 2*time.Second, nil }, CheckDisk, OK, "2s"},

		"expired":          {func(f *Facts) { f.Member.Certificate.To = now.Add(-3 * time.Hour) }, CheckCertificate, Fail, "expired 3 hours ago"},
		"not valid yet":    {func(f *Facts) { f.Member.Certificate.From = now.Add(5 * time.Minute) }, CheckCertificate, Fail, "in 5 minutes"},
		"renewal overdue":  {func(f *Facts) { f.Member.Certificate.Renew = now.Add(-4 * time.Hour) }, CheckCertificate, Warn, "renewed 4 hours ago"},
		"renewal just due": {func(f *Facts) { f.Member.Certificate.Renew = now.Add(-time.Minute) }, CheckCertificate, OK, "expires in 90 days"},
		"root ends":        {func(f *Facts) { f.Member.Certificate.RootsUntil = now.AddDate(0, 0, 9) }, CheckCertificate, Warn, "shoal swarm ca --rotate"},

		"no common version": {func(f *Facts) { f.Member.Peers[0] = Peer{Hostname: "n2", DataPath: "[fd00::2]:4789", Apart: true} }, CheckReach, Fail, "n1 has only IPv4, and n2 has only IPv6"},
		"TCP there":         {func(f *Facts) { f.Member.Peers[0].Outbound.TCP.Error = "i/o timeout" }, CheckReach, Fail, "n1 -> n2: TCP 10.0.0.2:2377: i/o timeout"},
		"daemon down":       {func(f *Facts) { f.Member.Peers[0].Outbound.TCP.Error = "connection refused" }, CheckReach, Fail, "start the daemon on n2"},
		"peer mute":         {func(f *Facts) { f.Member.Peers[0].Outbound.TCP.Error = "x" }, CheckReach, Warn, "shoal doctor"},
		"peer gone":         {func(f *Facts) { p := &f.Member.Peers[0]; p.Outbound.TCP.Error, p.Gossip = "x", "gone" }, CheckReach, Warn, "the node's host does not answer gossip probes either"},
		"all peers gone": {func(f *Facts) {
			for i := range f.Member.Peers {
				p := &f.Member.Peers[i]
				p.Outbound.TCP.Error, p.Gossip = "x", "gone"
			}
		}, CheckReach, Fail, "n1: this node cannot reach any of the other 2 nodes"},
		"peer gossips":   {func(f *Facts) { f.Member.Peers[0].Outbound.TCP.Error = "x" }, CheckReach, OK, "UDP works both ways"},
		"locked, maybe":  {func(f *Facts) { f.Member.Peers[0].Outbound.TCP.Error = "connection refused" }, CheckReach, Fail, `"shoal swarm unlock" on that manager`},
		"slow peer":      {func(f *Facts) { f.Member.Peers[0].Outbound.TCP = slow }, CheckReach, Fail, "check the load"},
		"slow way back":  {func(f *Facts) { f.Member.Peers[0].Inbound.TCP = slow }, CheckReach, Fail, "check the load"},
		"TCP back":       {func(f *Facts) { f.Member.Peers[1].Inbound.TCP.Error = "refused" }, CheckReach, Fail, "n3 -> n1: TCP port: refused"},
		"gossip there":   {func(f *Facts) { f.Member.Peers[0].Outbound.UDP = silent }, CheckReach, Fail, "n1 -> n2: UDP 10.0.0.2:2377 (gossip): no packet arrives"},
		"gossip back":    {func(f *Facts) { f.Member.Peers[0].Inbound.UDP = silent }, CheckReach, Fail, "n2 -> n1: UDP port of gossip"},
		"tunnel there":   {func(f *Facts) { f.Member.Peers[0].Outbound.Tun = silent }, CheckReach, Fail, "allow UDP 4789 inbound on n2"},
		"tunnel back":    {func(f *Facts) { f.Member.Peers[0].Inbound.Tun = silent }, CheckReach, Fail, "allow inbound UDP 4789 from n2 on this host"},
		"others open":    {func(f *Facts) { f.Member.Peers[0].Inbound.Tun = silent }, CheckReach, OK, "n3: TCP and UDP 2377 and UDP 4789 both ways"},
		"UDP untried":    {func(f *Facts) { f.Member.Peers[0].Outbound.Tun = Probe{} }, CheckReach, Warn, "could not be checked on every port"},
		"gossip differs": {func(f *Facts) { f.Member.Peers[0].Gossip = "daemon down" }, CheckReach, Warn, "gossip says: daemon down"},

		"audit log waits": {func(f *Facts) {
			f.Member.Audit = &AuditDelivery{To: "syslog://logs", Problem: "refused", Since: now.Add(-5 * time.Minute), Waiting: 12}
		}, CheckAudit, Warn, "syslog://logs: has received nothing for 5 minutes, and 12 audit log entries are waiting to be sent: refused"},
		"audit log is sent": {func(f *Facts) { f.Member.Audit = &AuditDelivery{To: "syslog://logs"} }, CheckAudit, OK, "receives the audit log"},

		"clock ahead":          {func(f *Facts) { f.Member.Peers[0].Skew = 3 * time.Second }, CheckClock, Warn, "3s ahead of"},
		"clock behind":         {func(f *Facts) { f.Member.Peers[1].Skew = -time.Hour }, CheckClock, Fail, "60 minutes behind"},
		"others agree":         {func(f *Facts) { f.Member.Peers[1].Skew = -time.Hour }, CheckClock, OK, "1 of 2 nodes"},
		"way, not clock":       {func(f *Facts) { p := &f.Member.Peers[0]; p.Skew, p.Within = 2*time.Second, 1500*time.Millisecond }, CheckClock, OK, "2 of 2"},
		"clock not asked":      {func(f *Facts) { f.Member.Peers[0].Within = 0 }, CheckClock, OK, "1 of 2"},
		"no leader":            {func(f *Facts) { noLeader(f) }, CheckRaft, Fail, "--force-new-cluster"},
		"leads":                {func(f *Facts) { f.Member.Raft.State, f.Member.Raft.Leader = "Leader", "a" }, CheckRaft, OK, "this node is the leader"},
		"worker's leader":      {func(f *Facts) { f.Member.Raft = nil }, CheckRaft, OK, "n2 leads"},
		"behind":               {func(f *Facts) { f.Member.Peers[0].Applied = 99_999 }, CheckRaft, Warn, "99500 entries behind"},
		"three managers":       {func(*Facts) {}, CheckRaft, OK, "1 more may fail"},
		"replaced manager":     {func(f *Facts) { f.Member.Raft.Voters = 4 }, CheckRaft, Warn, "no further manager may fail"},
		"silent manager":       {func(f *Facts) { f.Member.Peers[1].Leader = "" }, CheckRaft, Warn, "2 of 3 managers answer"},
		"two managers":         {func(f *Facts) { f.Member.Raft.Voters = 2 }, CheckRaft, Warn, "two managers"},
		"no session":           {func(f *Facts) { f.Member.Session = false }, CheckCluster, Fail, "no session"},
		"meets an old manager": {func(f *Facts) { f.Member.Refused = "the manager at n2 has an old state" }, CheckCluster, Fail, "session: the manager at n2 has an old state"},
		"is an old manager":    {func(f *Facts) { f.Member.Replaced = true }, CheckCluster, Fail, "shoal swarm leave --force"},
		"state unknown":        {func(f *Facts) { f.Member.Drift = Drift{} }, CheckDrift, Warn, "have not yet sent the desired state"},
		"task held":            {func(f *Facts) { f.Member.Drift.Unserved = []string{"task db.1 is not started"} }, CheckDrift, Fail, "db.1"},
		"state kept":           {func(f *Facts) { f.Member.Drift.Kept = true }, CheckDrift, Warn, "using the state saved on its disk"},
		"table deleted":        {func(f *Facts) { f.Member.Drift.Mesh = []string{"table is missing"} }, CheckDrift, Fail, "routing mesh: table is missing"},
		"port taken":           {func(f *Facts) { f.Member.Drift.Routes = "tcp port 80 is held by nginx (pid 7)" }, CheckRoutes, Fail, "nginx (pid 7)"},
		"own router":           {func(f *Facts) { f.Member.Drift.OwnRouter = api.OwnRouter("traefik", 80) }, CheckRoutes, OK, "to switch over, remove that service"},
		"tunnel deleted":       {func(f *Facts) { f.Member.Drift.Network = []string{"tunnel is missing"} }, CheckDrift, Fail, "network: tunnel is missing"},
		"task missing":         {func(f *Facts) { f.Member.Drift.Missing = []string{"t1"} }, CheckDrift, Warn, "t1"},
		"container orphan":     {func(f *Facts) { f.Member.Drift.Superseded = []string{"c1"} }, CheckDrift, Warn, "docker rm -f c1"},
		"no list":              {func(f *Facts) { f.Member.Drift.Error = "gone" }, CheckDrift, Warn, "gone"},
		"port held":            {func(f *Facts) { f.Member.Ports = []HeldPort{{"8080/tcp", "nginx (pid 7)"}} }, CheckPorts, Warn, "8080/tcp: the port is published by a service, and is also held by nginx (pid 7)"},

		"addresses": {func(*Facts) {}, CheckAddresses, OK, "no cluster network overlaps with an IP range"},
		"containers' addresses": {
			func(f *Facts) { f.Member.Addresses = conflict(api.RangeContainers, 3, true) }, CheckAddresses, Fail,
			`network ingress (10.0.0.0/24): this host already uses the overlapping range 10.0.0.0/24 (Docker network bridge): requests for a local container in that range may instead reach one of 3 tasks with IP addresses in the range`,
		},
		"how to get out of it":     {func(f *Facts) { f.Member.Addresses = conflict(api.RangeContainers, 3, true) }, CheckAddresses, Fail, `"shoal service update --force SERVICE"`},
		"no way out":               {func(f *Facts) { f.Member.Addresses = conflict(api.RangeContainers, 0, false) }, CheckAddresses, Warn, "tasks on this network are not scheduled on this node"},
		"names":                    {func(*Facts) {}, CheckNames, OK, "no service name is ambiguous between stacks"},
		"saved in time":            {func(f *Facts) { f.Member.Backup = Backup{Last: now.Add(-3 * time.Hour), Every: 24 * time.Hour} }, CheckBackup, OK, "was backed up 3 hours ago"},
		"engine's disk":            {func(f *Facts) { f.Member.EngineDisk = engineDisk(85, 0, "") }, CheckDisk, OK, "/var/lib/docker: the disk with the engine's images and containers is 85 % full: 15GiB free"},
		"engine's disk full":       {func(f *Facts) { f.Member.EngineDisk = engineDisk(91, 0, "") }, CheckDisk, Warn, `"shoal swarm update --image-gc 80%"`},
		"images are being removed": {func(f *Facts) { f.Member.EngineDisk = engineDisk(91, 80, "") }, CheckDisk, OK, "91 % full"},
		"no image can be removed":  {func(f *Facts) { f.Member.EngineDisk = engineDisk(81, 80, "needed by\nservices: 4") }, CheckDisk, Warn, "should be removed above 80 % disk usage, but no image can be removed: needed by services: 4"},
		"images have room, by now": {func(f *Facts) { f.Member.EngineDisk = engineDisk(79, 80, "needed by services: 4") }, CheckDisk, OK, "79 % full"},
		"no backup lately":         {func(f *Facts) { f.Member.Backup = Backup{Last: now.Add(-72 * time.Hour), Every: 24 * time.Hour} }, CheckBackup, Warn, "was last backed up 3 days ago, but should be backed up every 24 hours"},
		"no backup at all":         {func(f *Facts) { f.Member.Backup = Backup{Every: 24 * time.Hour} }, CheckBackup, Warn, "was never backed up"},
		"names clash": {
			func(f *Facts) { f.Member.Names = []NameClash{{"shared", "db", []string{"a_db", "z_db"}, "proxy"}} }, CheckNames, Warn,
			"db on network shared: the name is shared by the services a_db, z_db; for proxy, which is not in any of their stacks, the name can resolve to any of them",
		},
		"an address is held": {func(f *Facts) {
			f.Member.Floating = []api.AddressStatus{{Address: "192.0.2.10/24", Node: "n2", Held: true}}
		}, CheckAddresses, OK, "address 192.0.2.10/24: the floating IP is held by node n2"},
		"an address is taken": {func(f *Facts) {
			f.Member.Floating = []api.AddressStatus{{Address: "192.0.2.10/24", Node: "n2", Problem: "another machine has it: 02:00:00:00:00:01"}}
		}, CheckAddresses, Fail, "does not work on node n2: another machine has it: 02:00:00:00:00:01"},
		"an address without a node": {func(f *Facts) {
			f.Member.Floating = []api.AddressStatus{{Address: "192.0.2.10/24", Problem: "no node can hold it"}}
		}, CheckAddresses, Fail, "--address-rm 192.0.2.10 "},
		"an address moves": {func(f *Facts) {
			f.Member.Floating = []api.AddressStatus{{Address: "192.0.2.10/24", Node: "n2"}}
		}, CheckAddresses, Warn, "node n2 is about to take over the floating IP"},
		"a LAN at its addresses": {func(f *Facts) { f.Member.Addresses = conflict(api.RangeLink, 1, false) }, CheckAddresses, Warn, "this node cannot reach a host in that range"},
	} {
		t.Run(name, func(t *testing.T) {
			f := healthy()
			tt.spoil(&f)
			all := Diagnose(f)
			found := false
			for _, got := range all {
				if (got.Level == OK) != (got.Todo == "") {
					t.Errorf("what is wrong, and nothing else, says what to do: %+v", got)
				}
				found = found || got.Check == tt.check && got.Level == tt.level && strings.Contains(got.Subject+": "+got.Text+"; "+got.Todo, tt.says)
			}
			if !found {
				t.Errorf("no %s of %s says %q: %+v", tt.level, tt.check, tt.says, all)
			}
			if tt.level == Fail && !Failed(all) {
				t.Error("a failure does not count as one")
			}
		})
	}
}

func noLeader(f *Facts) {
	f.Member.Raft.Leader = ""
	for i := range f.Member.Peers {
		f.Member.Peers[i].Leader = ""
	}
}

// TestConflictIsNoFirewallProblem checks that an IP address conflict is not reported as a firewall problem.
// Probes and handshakes that reached the wrong host say nothing about blocked ports.
func TestConflictIsNoFirewallProblem(t *testing.T) {
	const message = "data path address 10.0.0.3 is also used by node n3: give it another"
	for name, spoil := range map[string]func(*Member){
		"own": func(m *Member) {
			m.Conflict, m.Nodes[0].Conflict = message, message
			m.Peers[0].Inbound.Tun, m.Peers[1].Inbound.Tun = silent, Probe{}
			m.Encryption = &Encryption{Others: []Encrypted{{Name: "n2", Unsaid: true}}}
		},
		"a peer's": func(m *Member) { m.Peers[0].Conflict, m.Peers[0].Outbound.Tun = true, silent },
	} {
		facts := healthy()
		spoil(facts.Member)
		got := slices.DeleteFunc(Diagnose(facts), func(f Finding) bool { return f.Level == OK })
		if len(got) != 1 || !strings.Contains(got[0].Text, " used by node n3") && !strings.Contains(got[0].Text, "of another node") {
			t.Errorf("%s: %+v, want only the conflict", name, got)
		}
	}
}

// TestDataPathLeadsElsewhere checks that a data path IP address that is not assigned to the host is only
// reported if no packets sent to that address arrive.
func TestDataPathLeadsElsewhere(t *testing.T) {
	facts := healthy()
	facts.Member.Lacks = "192.0.2.9"
	named := func() bool {
		return slices.ContainsFunc(Diagnose(facts), func(f Finding) bool { return strings.Contains(f.Text, "192.0.2.9") })
	}
	for i := range facts.Member.Peers {
		if named() {
			t.Errorf("a finding, though packets of %s arrive", facts.Member.Peers[i].Name())
		}
		facts.Member.Peers[i].Inbound.Tun = silent
	}
	if !named() {
		t.Error("no finding, though no packet arrives")
	}
	for i := range facts.Member.Peers {
		facts.Member.Peers[i].DataPath = "[2001:db8::2]:4789"
	}
	if named() {
		t.Error("a finding, though the peers send to another address")
	}
}
