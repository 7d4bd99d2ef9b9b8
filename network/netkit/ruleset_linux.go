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
	Timeouts []Timeouts // that rules use
	Sets     []Set
	Chains   []Chain // a chain comes after those that its rules jump to
	// Again, if set, computes Sets once more. A Table then keeps no elements between its calls.
	Again func() []Set
}

// Set is a named set, or a map if it has Data, which is nftables.TypeVerdict for maps of
// verdicts. Interval sets have a key of one field: ranges over several need Linux 5.6 (see
// features).
type Set struct {
	Name      string
	Key, Data nftables.SetDatatype
	Interval  bool
	Counter   bool // each element counts the packets that match it: see CanCount
	Elements  Elements
}

// Element is one entry of a Set, in the kernel's encoding. It is comparable, which makes
// differences cheap to find.
type Element struct {
	Key  string
	End  bool // first key after a range, in Interval sets
	Data string
	Goto string // chain, in maps of verdicts
}

// Elements are the entries of a set by ID.
type Elements map[ElementID]Element

// ElementID identifies an entry of a set. The end of one range and the start of the next
// share a key.
type ElementID struct {
	Key string
	End bool
}

// Add inserts an entry, or replaces the one with the same ID.
func (e Elements) Add(el Element) { e[ElementID{el.Key, el.End}] = el }

// Patch is a change to a Ruleset: elements to delete and to add by the name of their set,
// and chains without a hook, to add if they are missing. An element in both Del and Add
// stays; one whose value changes is in Del with the old and in Add with the new value.
type Patch struct {
	Del, Add map[string]Elements
	Chains   []Chain
	// Again replaces that of the Ruleset, which must have one: it returns the sets after the change.
	Again func() []Set
}

// Chain is one chain with its rules. Without a Hook, only jumps lead to it.
type Chain struct {
	Name     string
	Type     nftables.ChainType
	Hook     *nftables.ChainHook
	Priority nftables.ChainPriority
	Rules    []Rule
}

// PerSubnet returns a chain that applies then to packets that match one of the subnets. Its
// name depends on the subnets, because chains are not changed in place.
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

// Rule is one rule with its reason, which `nft list` shows as its comment.
type Rule struct {
	Why   string
	Exprs []expr.Any
	// Raw is one more expression at the end, encoded for netlink because the library
	// cannot. The rules of its chain are added a moment later, in transactions of their own.
	Raw []byte
}

// comment returns the reason with a digest of the expressions. When a rule is read back,
// that is enough to recognize it without decoding it.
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

// observed is a Ruleset in a form that can also be read from the kernel.
type observed struct {
	chains map[string]chainShape
	order  []string // of chains, as wanted; nil when read from the kernel
	sets   map[string]setShape
	elems  map[string]Elements
}

type chainShape struct {
	hook     int // -1 without
	priority int
	typ      nftables.ChainType
	rules    string // comments joined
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

// change is what turns one content of a table into another.
type change struct {
	rebuild  bool // sets or hooked chains differ: write the whole table
	add, del []string
	elems    map[string]*elementChange
}

type elementChange struct{ add, del []Element }

func (c *change) empty() bool {
	return !c.rebuild && len(c.add) == 0 && len(c.del) == 0 && len(c.elems) == 0
}

// steps divides a change into transactions. Each is atomic for a lookup and for a chain, but
// not for a packet that is on its way through several: if a map already leads it to a chain
// that came with the same transaction, that chain is still empty for it, and a second map may
// have lost the element that the first one led to. So chains come before the elements that
// lead to them, and what nobody can be led to any more goes last.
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
		if s.Interval { // ranges may overlap in between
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
	return slices.DeleteFunc([]*change{first, middle, last}, (*change).empty)
}

func (c *change) size() (n int) {
	for _, e := range c.elems {
		n += len(e.add) + len(e.del)
	}
	return n
}

// diff returns the change from have to want. Only elements and chains without a hook can
// change in place; all other changes are so rare that they replace the whole table.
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
