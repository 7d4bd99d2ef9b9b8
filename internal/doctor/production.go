package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Workload describes the services of a cluster, for the production checklist.
type Workload struct {
	Services int
	Ports    []PublishedPort
	// Previews has the stack names of preview environments, whose data is temporary.
	Previews []string
	// Stacks has the names of the stacks that have services, without previews. Protected has those that are protected.
	Stacks, Protected []string
	// PublicNodes has the names of the nodes whose tasks are reached at a public IP address, outside of WireGuard.
	PublicNodes []string
	// HasPlainTraffic is true if a service uses a network without encryption.
	HasPlainTraffic bool
	// DeclinesWireGuard is true if an administrator has allowed unencrypted traffic between public IP addresses.
	DeclinesWireGuard bool
}

// PublishedPort is a port that a service publishes. Published is 0 if each task gets a random port.
type PublishedPort struct {
	api.Port
	Service string
	// BypassedRoute is the rule of a route whose login or list of allowed addresses the port bypasses, or "".
	BypassedRoute string
}

// production checks the items of docs/guides/production.md. It never reports a failure, because a cluster works
// without them, and scripts rely on the exit code. It does not ask for more nodes than the cluster has.
func (f *findings) production(m *Member) {
	if m.Raft == nil || m.Workload.Services == 0 {
		return
	}
	nodes := 0
	for _, n := range m.Nodes {
		if !n.Left {
			nodes++
		}
	}
	managers := m.Raft.Voters + len(m.Raft.Learners)
	f.backupSchedule(m.Backup)
	f.alertReceiver(m.Receivers)
	f.protectedStacks(m.Workload)
	if nodes >= 3 {
		f.managerCount(managers, nodes)
	}
	if nodes >= 2 {
		f.unreplicatedVolumes(m.Volumes, m.Workload.Previews, managers)
		f.publicTraffic(m.Workload)
	}
	f.openPorts(m.Workload.Ports)
}

func (f *findings) backupSchedule(b Backup) {
	switch {
	case slices.ContainsFunc(b.Targets, isScheduled):
		f.ok(CheckProduction, "backups", "a backup of everything is scheduled")
	case b.Every > 0:
		// The operator starts the backups, and the backup check warns if one is late.
		f.ok(CheckProduction, "backups", "a backup is expected every "+formatDuration(b.Every))
	default:
		f.warn(CheckProduction, "backups", "no backup of the cluster is scheduled", backUpEverything)
	}
}

func (f *findings) alertReceiver(all []api.ReceiverSummary) {
	all = slices.DeleteFunc(slices.Clone(all), func(r api.ReceiverSummary) bool { return r.Type == api.ReceiverHeartbeat })
	if slices.ContainsFunc(all, api.ReceiverSummary.GetsAllProblems) {
		f.ok(CheckProduction, "alerts", "the cluster has an alert receiver")
		return
	}
	if len(all) > 0 {
		f.warn(CheckProduction, "alerts", "every alert receiver is limited to some stacks or kinds, so some problems may reach nobody",
			`add a receiver without --stack and --kind with "shoal notify add"`)
		return
	}
	f.warn(CheckProduction, "alerts", "the cluster has no alert receiver, so you are not notified of failed services, nodes or backups",
		`add a receiver with "shoal notify add"`)
}

// protectedStacks is content with one protected stack, because it cannot tell production from staging.
func (f *findings) protectedStacks(w Workload) {
	switch {
	case len(w.Protected) > 0:
		f.ok(CheckProduction, "protection", "these stacks are protected: "+firstNames(w.Protected))
	case len(w.Stacks) > 0:
		f.warn(CheckProduction, "protection", "no stack is protected, so everyone who may deploy a stack can remove it, or deploy uncommitted files",
			`protect your production stacks with "shoal stack protect STACK"`)
	}
}

// managerCount leaves two managers to the raft check, which warns about them in a cluster of any size.
func (f *findings) managerCount(managers, nodes int) {
	switch {
	case managers == 1:
		f.warn(CheckProduction, "managers", fmt.Sprintf("only one of %d nodes is a manager: if it fails, its tasks are not replaced", nodes),
			`promote two nodes with "shoal node promote"`)
	case managers >= 3:
		f.ok(CheckProduction, "managers", fmt.Sprintf("the cluster has %d managers", managers))
	}
}

// unreplicatedVolumes recommends the same label as the forecasts do: api.HALabel wherever it works.
func (f *findings) unreplicatedVolumes(all []api.VolumeStatus, previews []string, managers int) {
	var names []string
	hasNamedVolume, isInStack := false, false
	for _, v := range all {
		canReplicate := v.Node != "" && v.Type != api.DataHostPath
		isInUse := len(v.Services) > 0 && !slices.Contains(previews, v.Stack)
		isDecided := v.WantedCopies > 1 || v.Labels[api.CopiesLabel] != ""
		if canReplicate && isInUse && !isDecided {
			names = append(names, v.Name)
			hasNamedVolume = hasNamedVolume || v.Type == api.DataVolume
			isInStack = isInStack || v.Stack != ""
		}
	}
	if len(names) == 0 {
		f.ok(CheckProduction, "replication", "no volume needs replication to be turned on")
		return
	}
	todo := `run "shoal volume update --label-add ` + api.CopiesLabel + `=2 VOLUME" (after a crash of its node, ` +
		`such a volume waits for "shoal volume failover", unless it has the label ` + api.FailoverLabel + `)`
	if managers >= 3 && hasNamedVolume {
		todo = api.HAAdvice("each volume", isInStack)
	}
	f.warn(CheckProduction, "replication", "these volumes have no replica, so their services cannot fail over: "+firstNames(names),
		todo+"; the label "+api.CopiesLabel+"=1 marks a volume that needs no replica")
}

func (f *findings) publicTraffic(w Workload) {
	if len(w.PublicNodes) == 0 || !w.HasPlainTraffic {
		f.ok(CheckProduction, "traffic", "traffic between nodes is encrypted, or uses private IP addresses")
		return
	}
	if w.DeclinesWireGuard {
		f.ok(CheckProduction, "traffic", "traffic between nodes is not encrypted, as --wireguard=false allows")
		return
	}
	f.warn(CheckProduction, "traffic", "traffic between containers is not encrypted, and uses the public IP addresses of "+firstNames(w.PublicNodes),
		`open port 2378/udp between the nodes, and run "shoal swarm update --wireguard"`)
}

func (f *findings) openPorts(ports []PublishedPort) {
	before := len(*f)
	for _, p := range ports {
		if p.BypassedRoute != "" {
			f.warn(CheckProduction, p.Service,
				fmt.Sprintf("every client can use port %d to bypass the login or the allowed addresses of the route %s", p.Published, p.BypassedRoute),
				"remove the port, or publish it on 127.0.0.1; to keep it public, publish it on 0.0.0.0")
		}
		database := api.DatabaseOn(p.Target)
		isOpen := len(p.HostIPs) == 0 || slices.ContainsFunc(p.HostIPs, mayBePublic)
		if database == "" || p.Protocol != "tcp" || !isOpen {
			continue
		}
		f.warn(CheckProduction, p.Service,
			fmt.Sprintf("the service publishes its port %d (%s) to every client that can reach the nodes", p.Target, database),
			`remove the port and use "shoal port-forward", or publish it on 127.0.0.1 or a private IP address`)
	}
	if len(*f) == before {
		f.ok(CheckProduction, "ports", "no default port of a database is public, and no port bypasses the login of a route")
	}
}

func mayBePublic(ip netip.Addr) bool {
	return ip.IsUnspecified() || api.Public(ip)
}

// firstNames lists a few names, and counts the others.
func firstNames(names []string) string {
	const most = 5
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s, %d more", strings.Join(names[:most], ", "), len(names)-most)
}
