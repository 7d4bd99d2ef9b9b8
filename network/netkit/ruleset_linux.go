package netkit

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// Ruleset is the desired content of one nftables table.
type Ruleset struct {
	Table    string
	Timeouts []Timeouts // the conntrack timeout objects that the rules refer to
	Sets     []Set
	Chains   []Chain // each chain must come after the chains that its rules jump to
	// Again is an optional function that recomputes the nftables sets of this ruleset. If it is set, a Table
	// does not keep the set elements in memory between calls.
	Again func() []Set
	// RemovesAtOnce is true if only packets of addresses that are no longer in use can miss a removed element. A change then
	// saves the wait for the packets that the kernel is still processing, which takes about 20 ms.
	RemovesAtOnce bool
}

// Set is a named nftables set, or a map if Data is set. For verdict maps, Data is nftables.TypeVerdict. The
// key of an interval set has only one field, because ranges in concatenated keys require Linux 5.6 (see
// features).
type Set struct {
	Name      string
	Key, Data nftables.SetDatatype
	Interval  bool
	Counter   bool // each element counts the packets that match it; see CanCount
	Elements  Elements
}

// Element is one entry of a Set, in the kernel's encoding. The type is comparable, which makes it cheap to
// find differences between sets.
type Element struct {
	Key  string
	End  bool // in interval sets, marks the key as the first value after a range
	Data string
	Goto string // in verdict maps, the target chain
}

// Elements holds the entries of an nftables set, keyed by ElementID.
type Elements map[ElementID]Element

// ElementID identifies an entry of an nftables set. It includes End because the end of one range and the
// start of the next range can have the same key.
type ElementID struct {
	Key string
	End bool
}

// Add inserts a set element, or replaces the element with the same ID.
func (e Elements) Add(el Element) { e[ElementID{el.Key, el.End}] = el }

// Patch is an incremental change to a Ruleset. It contains the elements to delete and to add, keyed by set
// name, and regular chains (without a hook) to add if they are missing. An element that is in both Del and
// Add stays. To change an element's value, put the old element in Del and the new element in Add.
type Patch struct {
	Del, Add map[string]Elements
	Chains   []Chain
	// Again replaces the ruleset's function for recomputing its nftables sets (Ruleset.Again), which must
	// already be set. The new function returns the sets as they are after this change.
	Again func() []Set
}

// Chain is an nftables chain with its rules. A chain without a Hook is reached only by jumps from other chains.
type Chain struct {
	Name     string
	Type     nftables.ChainType
	Hook     *nftables.ChainHook
	Priority nftables.ChainPriority
	Rules    []Rule
}

// PerSubnet returns a chain that applies the expressions in then to packets that match one of the subnets.
// The chain's name contains a hash of the subnets, because chains are never modified in place.
func PerSubnet(name string, subnets []netip.Prefix, why string, match func(netip.Prefix) []expr.Any, then []expr.Any) Chain {
	h := sha256.New()
	c := Chain{}
	for _, p := range subnets {
		h.Write([]byte(p.String() + " "))
		c.Rules = append(c.Rules, Rule{Why: why, Exprs: Join(match(p), then)})
	}
	c.Name = name + "_" + hex.EncodeToString(h.Sum(nil)[:8])
	return c
}

// Rule is an nftables rule together with its purpose, which `nft list` shows as the rule's comment.
type Rule struct {
	Why   string
	Exprs []expr.Any
	// Raw is an additional expression at the end of the rule, already encoded for netlink because the
	// nftables library cannot encode it. The rules of a chain that uses Raw are added slightly later, each in
	// a separate transaction.
	Raw []byte
}

// comment returns the rule's comment: its purpose followed by a hash of its expressions. The comment is
// enough to recognize the rule when it is read back, without decoding it.
func (r Rule) comment(f Family) (string, error) {
	h := sha256.New()
	for _, e := range r.Exprs {
		b, err := expr.Marshal(byte(f), e)
		if err != nil {
			return "", fmt.Errorf("encode rule %q: %w", r.Why, err)
		}
		h.Write(b)
	}
	h.Write(r.Raw)
	return r.Why + " #" + hex.EncodeToString(h.Sum(nil)[:4]), nil
}

// observed is a form of Ruleset that can also be read back from the kernel, so that the two can be compared.
type observed struct {
	chains map[string]chainShape
	order  []string // the desired order of the chains; nil if the ruleset was read from the kernel
	sets   map[string]setShape
	elems  map[string]Elements
}

type chainShape struct {
	hook     int // -1 if the chain has no hook
	priority int
	typ      nftables.ChainType
	rules    string // the concatenated comments of the chain's rules
}

type setShape struct {
	isMap, interval bool
}

func shape(r *Ruleset, f Family) (*observed, error) {
	o := &observed{chains: map[string]chainShape{}, sets: map[string]setShape{}, elems: map[string]Elements{}}
	for _, s := range r.Sets {
		o.sets[s.Name] = setShape{isMap: s.isMap(), interval: s.Interval}
		o.elems[s.Name] = s.Elements
	}
	for _, c := range r.Chains {
		cs := chainShape{hook: -1}
		if c.Hook != nil {
			cs = chainShape{hook: int(*c.Hook), priority: int(c.Priority), typ: c.Type}
		}
		for _, rule := range c.Rules {
			text, err := rule.comment(f)
			if err != nil {
				return nil, err
			}
			cs.rules += text + "\n"
		}
		o.chains[c.Name] = cs
		o.order = append(o.order, c.Name)
	}
	return o, nil
}

func (s Set) isMap() bool { return s.Data.Name != "" }

// change is the set of operations that turns one state of an nftables table into another.
type change struct {
	rebuild  bool // the set definitions or the chains with a hook differ, so the whole table must be rewritten
	add, del []string
	elems    map[string]*elementChange
	// isCleanup marks a step that deletes what the step before it has made unreachable.
	isCleanup bool
}

type elementChange struct{ add, del []Element }

func (c *change) empty() bool {
	return !c.rebuild && len(c.add) == 0 && len(c.del) == 0 && len(c.elems) == 0
}

// steps splits a change into several nftables transactions. A transaction is atomic for a single lookup or
// chain, but not for a packet that passes through several of them. A map may already send the packet to a
// chain from the same transaction while that chain still appears empty. Or a second map may already have lost
// the element that the first map's result refers to. So new chains are added before the elements that refer
// to them, and unreferenced chains and elements are deleted last.
func (c *change) steps(want *Ruleset) []*change {
	if c.rebuild {
		return []*change{c}
	}
	first, last := &change{add: c.add}, &change{del: c.del, elems: map[string]*elementChange{}}
	middle := &change{elems: map[string]*elementChange{}}
	for _, s := range want.Sets {
		e := c.elems[s.Name]
		if e == nil {
			continue
		}
		if s.Interval { // Change interval sets in one step, because old and new ranges could overlap between steps.
			middle.elems[s.Name] = e
			continue
		}
		added := make(map[ElementID]bool, len(e.add))
		for _, el := range e.add {
			added[ElementID{el.Key, el.End}] = true
		}
		now, later := &elementChange{add: e.add}, &elementChange{}
		for _, el := range e.del {
			if added[ElementID{el.Key, el.End}] {
				now.del = append(now.del, el)
			} else {
				later.del = append(later.del, el)
			}
		}
		if len(now.add) > 0 {
			middle.elems[s.Name] = now
		}
		if len(later.del) > 0 {
			last.elems[s.Name] = later
		}
	}
	last.isCleanup = !middle.empty() && !want.RemovesAtOnce
	return slices.DeleteFunc([]*change{first, middle, last}, (*change).empty)
}

func (c *change) size() (n int) {
	for _, e := range c.elems {
		n += len(e.add) + len(e.del)
	}
	return n
}

// diff returns the change that turns have into want. Only set elements and chains without a hook are changed
// incrementally. All other changes are so rare that they replace the whole table.
func diff(have, want *observed) *change {
	if have == nil || !maps.Equal(have.sets, want.sets) {
		return &change{rebuild: true}
	}
	c := &change{elems: map[string]*elementChange{}}
	for _, name := range want.order {
		w := want.chains[name]
		h, ok := have.chains[name]
		if !ok && w.hook < 0 {
			c.add = append(c.add, name)
		} else if h != w {
			return &change{rebuild: true}
		}
	}
	for name, h := range have.chains {
		if _, ok := want.chains[name]; !ok {
			if h.hook >= 0 {
				return &change{rebuild: true}
			}
			c.del = append(c.del, name)
		}
	}
	slices.Sort(c.del)
	for name, w := range want.elems {
		if e := diffElements(have.elems[name], w); e != nil {
			c.elems[name] = e
		}
	}
	return c
}

func diffElements(have, want Elements) *elementChange {
	var c elementChange
	for id, h := range have {
		if w, ok := want[id]; !ok || w != h {
			c.del = append(c.del, h)
		}
	}
	for id, w := range want {
		if h, ok := have[id]; !ok || w != h {
			c.add = append(c.add, w)
		}
	}
	if len(c.add)+len(c.del) == 0 {
		return nil
	}
	return &c
}
