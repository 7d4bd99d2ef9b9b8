package scheduler

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// filter is one condition that a node must meet to be assigned a task. To add a filter, write a type with
// these two methods and add it to Request.filters. A condition that must also hold for the nodes of running
// tasks belongs in Eligible.
type filter interface {
	// accepts reports whether a node can take one more task.
	accepts(n *node) bool
	// refusal returns the message that explains why the filter rejected the given nodes. There is at least one node.
	refusal(r refused) string
}

// Eligible reports whether a node may run the tasks of a request. On an eligible node, existing tasks may
// stay, and new tasks may be added if there is room.
func Eligible(n *api.Node, q *Request) bool {
	return n.Spec.Availability != swarm.NodeAvailabilityDrain && Allow(q.Constraints, n)
}

// filters returns the filters for a request. own is the number of leading filters that check the node's own
// state. They come first because no other reason is worth reporting for a node that is down.
func (q *Request) filters() (all []filter, own int) {
	all = []filter{ready{}, engineAnswers{}, notDrained{}, notPaused{}}
	own = len(all)
	add := func(asked bool, f filter) {
		if asked {
			all = append(all, f)
		}
	}
	add(q.Volume != nil, q.Volume)
	add(len(q.Constraints) > 0, constraints(q.Constraints))
	add(len(q.Platforms) > 0, platforms(q.Platforms))
	add(len(q.Plugins) > 0, pluginNames(q.Plugins))
	add(q.Networks, networks{})
	add(q.Encrypted, encryption{})
	add(len(q.On) > 0, freeRanges{q.On, q.Pools})
	add(q.keepsApart(), q.Apart)
	add(q.MaxPerNode > 0, maxPerNode{service: q.ServiceID, limit: q.MaxPerNode})
	add(q.Memory > 0, memory(q.Memory))
	add(q.NanoCPUs > 0, cpus(q.NanoCPUs))
	add(len(q.Generic) > 0, genericAmounts(q.Generic))
	add(len(q.HostPorts) > 0, freePorts(q.HostPorts))
	return append(all, q.sidecars...), own
}

// refused holds the nodes that one filter rejected.
type refused struct {
	nodes []*node
	// known is true if the reader already knows which node the message is about, so the message omits the node count.
	known bool
}

// on returns the message suffix with the number of nodes, such as " on 3 nodes".
func (r refused) on() string {
	if r.known {
		return ""
	}
	return " on " + r.count()
}

// are returns the number of nodes with their state for a message, such as "3 nodes paused".
func (r refused) are(state string) string {
	if r.known {
		return state
	}
	return r.count() + " " + state
}

func (r refused) count() string {
	if len(r.nodes) == 1 {
		return "1 node"
	}
	return fmt.Sprintf("%d nodes", len(r.nodes))
}

// most returns the largest value among the nodes, formatted for a message.
func (r refused) most(of func(*node) int64, text func(int64) string) string {
	best := int64(0)
	for _, n := range r.nodes {
		best = max(best, of(n))
	}
	if len(r.nodes) > 1 {
		return "at most " + text(best)
	}
	return text(best)
}

// These filters check a node's own state.
type (
	ready         struct{}
	engineAnswers struct{}
	notDrained    struct{}
	notPaused     struct{}
)

func (ready) accepts(n *node) bool { return n.Status.State == swarm.NodeStateReady }

func (ready) refusal(r refused) string {
	if why := r.nodes[0].Status.Message; r.known && why != "" {
		return "not ready: " + why + r.liveTasksNote()
	}
	withoutEngine := refused{known: r.known}
	for _, n := range r.nodes {
		if n.NoEngine {
			withoutEngine.nodes = append(withoutEngine.nodes, n)
		}
	}
	if len(withoutEngine.nodes) == 0 {
		return r.are("not ready")
	}
	return r.are("not ready") + ": " + engineAnswers{}.refusal(withoutEngine) + withoutEngine.liveTasksNote()
}

// liveTasksNote returns a message suffix if all the nodes still run tasks without their engines.
func (r refused) liveTasksNote() string {
	if slices.ContainsFunc(r.nodes, func(n *node) bool { return !n.ServesWithoutEngine() }) {
		return ""
	}
	return ", but running tasks still serve"
}

func (engineAnswers) accepts(n *node) bool { return !n.NoEngine }

func (engineAnswers) refusal(r refused) string {
	if why := r.nodes[0].Status.Message; r.known && why != "" {
		return why
	}
	return "engine not answering" + r.on()
}

func (notDrained) accepts(n *node) bool     { return n.Spec.Availability != swarm.NodeAvailabilityDrain }
func (notDrained) refusal(r refused) string { return r.are("drained") }

func (notPaused) accepts(n *node) bool     { return n.Spec.Availability != swarm.NodeAvailabilityPause }
func (notPaused) refusal(r refused) string { return r.are("paused") }

// constraints is the filter for the user's placement constraints.
type constraints []Constraint

func (f constraints) accepts(n *node) bool { return Allow(f, n.Node) }

// refusal lists only the constraints that at least one of the nodes does not meet.
func (f constraints) refusal(r refused) string {
	var unmet []string
	for _, c := range f {
		if slices.ContainsFunc(r.nodes, func(n *node) bool { return !c.Allows(n.Node) }) {
			unmet = append(unmet, c.String())
		}
	}
	return fmt.Sprintf("constraint %s not satisfied%s", strings.Join(unmet, ", "), r.on())
}

// platforms is the filter for the platforms that the image supports.
type platforms []swarm.Platform

// accepts reports whether the node's platform is one of the image's platforms. An empty OS or architecture on
// either side matches any value.
func (f platforms) accepts(n *node) bool {
	fits := func(a, b string) bool { return a == "" || b == "" || strings.EqualFold(a, b) }
	have := n.Description.Platform
	return slices.ContainsFunc(f, func(p swarm.Platform) bool {
		return fits(p.OS, have.OS) && fits(arch(p.Architecture), arch(have.Architecture))
	})
}

func (platforms) refusal(r refused) string {
	if r.known {
		return "image does not run on its platform"
	}
	return "image does not run on the platform of " + r.count()
}

// networks excludes nodes that cannot use cluster networks.
type networks struct{}

func (networks) accepts(n *node) bool { return n.Networkless == "" }

func (networks) refusal(r refused) string {
	return fmt.Sprintf("networks and published ports not possible%s: %s", r.on(), r.nodes[0].Networkless)
}

// encryption excludes nodes that cannot encrypt traffic to other nodes.
type encryption struct{}

func (encryption) accepts(n *node) bool { return n.WireGuard.Works() }

func (encryption) refusal(r refused) string {
	return fmt.Sprintf("encrypted network not possible%s: %s", r.on(), r.nodes[0].WireGuard.WhyNot())
}

// maxPerNode limits the number of a service's tasks on one node.
type maxPerNode struct {
	service string
	limit   int
}

func (f maxPerNode) accepts(n *node) bool { return n.services[f.service] < f.limit }

func (f maxPerNode) refusal(r refused) string {
	return fmt.Sprintf("max replicas per node (%d) reached%s", f.limit, r.on())
}

// freePorts excludes nodes on which one of a task's host-mode ports is in use.
type freePorts []Port

func (f freePorts) taken(n *node) int {
	return slices.IndexFunc(f, func(p Port) bool { return n.ports[p] > 0 })
}

func (f freePorts) accepts(n *node) bool { return f.taken(n) < 0 }

func (f freePorts) refusal(r refused) string {
	p := f[f.taken(r.nodes[0])]
	return fmt.Sprintf("host-mode port %d/%s already in use%s", p.Published, p.Protocol, r.on())
}

// freeRanges excludes nodes whose engine has local containers with IP addresses that overlap the task's networks.
type freeRanges struct {
	networks []*api.Network
	pools    []netip.Prefix // address pools of the networks that may grow
}

// taken returns the first network that cannot have new tasks on a node, and the node's conflicting IP range.
func (f freeRanges) taken(n *node) (*api.Network, api.Range) {
	for _, on := range f.networks {
		if r, out := n.ConflictingRange(on, f.pools); out {
			return on, r
		}
	}
	return nil, api.Range{}
}

func (f freeRanges) accepts(n *node) bool {
	on, _ := f.taken(n)
	return on == nil
}

func (f freeRanges) refusal(r refused) string {
	on, in := f.taken(r.nodes[0])
	return fmt.Sprintf("addresses in use%s: network %s has addresses of %s there", r.on(), on.Spec.Name, in)
}
