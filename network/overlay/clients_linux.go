package overlay

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// clientsName is the nftables table that blocks disallowed clients from reaching restricted tasks, and separates the
// stacks on the ingress network. It is a separate table because it changes whenever tasks on other nodes change.
const clientsName = "shoal_clients"

const (
	setRestricted  = "restricted"   // IP addresses of the restricted tasks
	setClients     = "clients"      // client . task pairs where the client may use every port
	setClientPorts = "client_ports" // client . task . protocol . port tuples that are allowed
	setOpen        = "open"         // task . protocol . port tuples that are open to all clients
	setEnded       = "ended"        // task . client pairs whose open connections were terminated
)

// pairType returns the nftables key type that consists of two IP addresses, for a client and a task, followed
// by optional further fields.
func pairType(f netkit.Family, more ...nftables.SetDatatype) nftables.SetDatatype {
	return nftables.MustConcatSetType(append([]nftables.SetDatatype{f.AddrType(), f.AddrType()}, more...)...)
}

// pair holds the IP addresses of a restricted task and of a client.
type pair struct{ task, client netip.Addr }

// clientsRuleset converts client restrictions to an nftables ruleset. The number of rules does not depend on
// the number of services. The rules check only the first packet of a connection. Open connections that are no
// longer allowed are removed from connection tracking instead; see keeper.end.
func clientsRuleset(f netkit.Family, r Restricted, ended map[pair]bool) *netkit.Ruleset {
	restricted, clients, ports, open, past := netkit.Elements{}, netkit.Elements{}, netkit.Elements{}, netkit.Elements{}, netkit.Elements{}
	for _, g := range r.Groups {
		for _, t := range g.Tasks {
			task := netkit.AddrKey(t)
			restricted.Add(netkit.Element{Key: task})
			for _, c := range g.Clients {
				if c.Port == (ServicePort{}) {
					clients.Add(netkit.Element{Key: netkit.AddrKey(c.Addr) + task})
				} else {
					ports.Add(netkit.Element{Key: netkit.AddrKey(c.Addr) + task + c.Port.key()})
				}
			}
			for _, p := range g.Open {
				open.Add(netkit.Element{Key: task + p.key()})
			}
		}
	}
	for p := range ended {
		past.Add(netkit.Element{Key: netkit.AddrKey(p.task) + netkit.AddrKey(p.client)})
	}
	afterOne := f.After(netkit.Reg0)
	afterTwo := f.After(afterOne)
	accept := []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
	ingressSets, ingressChains := ingressRules(f, r.Ingress)
	return &netkit.Ruleset{
		Table: clientsName,
		// Every replaced task of a stack changes this table, and the routing mesh waits for that.
		RemovesAtOnce: true,
		Sets: slices.Concat(ingressSets, []netkit.Set{
			{Name: setSubnets, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(r.Subnets)},
			{Name: setRestricted, Key: f.AddrType(), Elements: restricted},
			{Name: setClients, Key: pairType(f), Elements: clients},
			{Name: setClientPorts, Key: pairType(f, nftables.TypeInetProto, nftables.TypeInetService), Elements: ports},
			{Name: setOpen, Key: typeTarget(f), Elements: open},
			{Name: setEnded, Key: pairType(f), Elements: past},
		}),
		Chains: slices.Concat(ingressChains, []netkit.Chain{
			{
				// The rules of this chain are added one by one, slightly after the other rules (see
				// netkit.Chain). The chain accepts no packets until its second rule has been added.
				Name: "published",
				Rules: []netkit.Rule{
					{Why: "a virtual address", Exprs: netkit.Join(f.OriginalDestIn(setSubnets, netip.Addr{}), netkit.Return())},
					{Why: "a published port of this node", Exprs: netkit.Join(netkit.Redirected(), accept)},
				},
			},
			{
				Name: "to_restricted",
				Rules: slices.Concat(
					[]netkit.Rule{
						{Why: "from the host, or by a published port", Exprs: netkit.Join(f.SourceNotIn(setSubnets), accept)},
						{Why: "allowed", Exprs: netkit.Join(f.PairIn(setClients), accept)},
						{Why: "allowed on this port", Exprs: netkit.Join([]expr.Any{
							f.Source(netkit.Reg0), f.Dest(afterOne), netkit.Proto(afterTwo), netkit.DestPort(afterTwo + 1),
							&expr.Lookup{SourceRegister: netkit.Reg0, SetName: setClientPorts},
						}, accept)},
						{Why: "a port for everybody", Exprs: netkit.Join(targetIn(f, setOpen), accept)},
						{Why: "published ports", Exprs: netkit.Jump("published")},
					},
					f.Reject("the service does not allow this client", nil),
				),
			},
			{
				Name: "forward", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookForward, Priority: prioFilter + 1,
				Rules: slices.Concat(
					[]netkit.Rule{
						{Why: "open connections", Exprs: netkit.Join(netkit.NotNew(), accept)},
						{Why: "from containers to the ingress network", Exprs: netkit.Join(f.DestIn(setIngress), netkit.FromContainer(), netkit.Jump(chainToIngress))},
						{Why: "to tasks with rules of their own", Exprs: netkit.Join(f.DestIn(setRestricted), netkit.Goto("to_restricted"))},
					},
					// Reject packets of a connection that was terminated because its client is no longer
					// allowed. After its conntrack entry is deleted, the connection could otherwise continue
					// as if the task had opened it.
					f.Reject("a connection that was ended", netkit.Join(netkit.NotOpening(), f.PairIn(setEnded)))[:1],
				),
			},
		}),
	}
}

// key encodes the protocol and port as fields of an nftables set key.
func (p ServicePort) key() string { return netkit.ProtoKey(p.Protocol) + netkit.PortKey(p.Number) }

// clientFilter maintains the firewall rules that block disallowed clients from reaching restricted tasks.
type clientFilter struct {
	family    netkit.Family
	log       *zap.Logger
	table     *netkit.Table
	conntrack *netkit.Conntrack

	mu    sync.Mutex
	want  *Restricted   // the desired restrictions; nil until set is first called
	done  *Restricted   // the restrictions that are active in the kernel; nil if unknown
	ended map[pair]bool // terminated connections, which are rejected even if the task sends the next packet
	open  error         // the error that prevented loading the desired rules into the kernel
}

func newClientFilter(f netkit.Family, log *zap.Logger) *clientFilter {
	return &clientFilter{family: f, log: log, table: netkit.NewTable(f, clientsName, log), ended: map[pair]bool{}}
}

// set configures the kernel to reject clients that the tasks do not allow, and terminates open connections
// that are no longer allowed.
func (k *clientFilter) set(want Restricted) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.want = &want
	return k.converge()
}

func (k *clientFilter) converge() error {
	if k.done != nil && k.done.equal(k.want) {
		return nil
	}
	before := k.done
	k.done = nil
	if err := k.load(before); err != nil {
		return err
	}
	k.done = k.want
	return nil
}

func (k *clientFilter) load(before *Restricted) error {
	k.open = nil
	if k.want.isEmpty() {
		if before != nil && before.isEmpty() {
			return nil
		}
		clear(k.ended)
		if err := k.table.Clear(); err != nil {
			return fmt.Errorf("remove the client restrictions of tasks: %w", err)
		}
		return nil
	}
	maps.DeleteFunc(k.ended, func(p pair, _ bool) bool {
		return !k.want.refuses(netkit.Flow{From: p.client, To: p.task, Answers: p.task})
	})
	k.open = k.table.Set(clientsRuleset(k.family, *k.want, k.ended))
	if k.open != nil {
		return fmt.Errorf("apply the client restrictions of tasks: %w", k.open)
	}
	if err := k.end(k.want.stricter(before)); err != nil {
		return fmt.Errorf("terminate connections that are no longer allowed: %w", err)
	}
	return nil
}

// end terminates the open connections to the given tasks that are no longer allowed, by deleting their
// conntrack entries. The next packet then counts as a new connection and is rejected. If that packet comes
// from the task instead of the client, it is recognized only because an nftables set lists the task and
// client addresses of terminated connections.
func (k *clientFilter) end(tasks []netip.Addr) error {
	if len(tasks) == 0 {
		return nil
	}
	if k.conntrack == nil {
		c, err := netkit.OpenConntrack()
		if err != nil {
			return err
		}
		k.conntrack = c
	}
	var filters []netkit.FlowFilter
	for _, t := range tasks {
		filters = append(filters, netkit.FlowFilter{Family: k.family, Answers: t})
	}
	if len(tasks) > maxFilters {
		filters = []netkit.FlowFilter{{Family: k.family}}
	}
	known := len(k.ended)
	err := k.conntrack.Delete(filters, func(f netkit.Flow) bool {
		if k.want.refuses(f) && f.Proto == unix.IPPROTO_TCP {
			k.ended[pair{f.Answers, f.From}] = true
		}
		// Do not delete the conntrack entry yet. The task and client addresses must first be added to the
		// nftables set of terminated connections.
		return false
	})
	if err == nil && len(k.ended) > known {
		err = k.table.Set(clientsRuleset(k.family, *k.want, k.ended))
	}
	if err == nil {
		err = k.conntrack.Delete(filters, k.want.refuses)
	}
	if err != nil {
		k.conntrack.Close() // The next attempt opens a new socket.
		k.conntrack = nil
	}
	return err
}

// maxFilters is the largest number of tasks for which separate filtered conntrack dumps are cheaper than one
// full dump. The kernel walks its whole table for each dump.
const maxFilters = 8

// verify repairs changes that other programs made to the table, and retries a failed update.
func (k *clientFilter) verify() (repaired bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.want == nil {
		return false, nil
	}
	if !k.want.isEmpty() {
		repaired, err = k.table.Verify()
	}
	return repaired, errors.Join(err, k.converge())
}

func (k *clientFilter) differs() (string, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.want == nil || k.want.isEmpty() {
		return "", nil
	}
	return k.table.Differs()
}

// closed returns an error if the task at addr restricts its clients or is on the ingress network, but the kernel does not
// enforce the restriction yet.
func (k *clientFilter) closed(addr netip.Addr) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.open == nil {
		return nil
	}
	isRestricted := slices.ContainsFunc(k.want.Groups, func(g Group) bool { return slices.Contains(g.Tasks, addr) })
	if isRestricted || k.want.Ingress.contains(addr) {
		return fmt.Errorf("the client restrictions for %s are not in effect yet: %w", addr, k.open)
	}
	return nil
}

func (k *clientFilter) clear() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.want, k.done, k.open = nil, nil, nil
	clear(k.ended)
	return k.table.Clear()
}
