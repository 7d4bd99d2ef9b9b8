package netkit

import (
	"errors"
	"fmt"
	"os"

	"github.com/google/nftables"
)

var errRulesetBusy = errors.New("the nftables ruleset changes faster than it can be read")

// maxPostponements is how many consecutive verifications may be skipped because the nftables ruleset keeps
// changing. After that, the verification reports an error.
const maxPostponements = 3

// postponements counts the consecutive verifications that were skipped because the nftables ruleset kept
// changing. That happens briefly while the container engine starts, and callers verify again after each
// change. If it continues, the table is never repaired, and the operator must be told.
type postponements int

// shouldPostpone reports whether a verification that failed with err should be postponed instead of reported as an error.
func (p *postponements) shouldPostpone(err error) bool {
	if !errors.Is(err, errRulesetBusy) {
		*p = 0
		return false
	}
	*p++
	return *p <= maxPostponements
}

// generation returns the current generation ID of the nftables ruleset.
func (t *Table) generation() (uint32, error) {
	if err := t.open(); err != nil {
		return 0, err
	}
	id, err := generation(t.sock.raw)
	if err != nil {
		t.close()
	}
	return id, err
}

// read loads the nftables table from the kernel into t.live, which is nil if the table does not exist. The
// separate dumps are consistent only if nothing changed in between, and the nftables library does not report
// interrupted dumps. Comparing the ruleset's generation ID before and after detects both problems.
func (t *Table) read() error {
	t.live = nil
	before, err := t.generation()
	if err != nil {
		return err
	}
	for range dumpAttempts {
		got, err := t.observe()
		after, genErr := t.generation()
		if genErr != nil {
			return genErr
		}
		if before == after {
			if err != nil {
				t.close()
				return fmt.Errorf("read nftables table %s: %w", t.name, err)
			}
			t.live = got
			return nil
		}
		before = after
	}
	return fmt.Errorf("read nftables table %s: %w", t.name, errRulesetBusy)
}

// compare reads the nftables table back and returns how it differs from the desired ruleset. It discards the
// data that it read, to avoid keeping a second copy of all elements in memory.
func (t *Table) compare() (*change, error) {
	t.live = nil
	t.recallElements()
	want, err := shape(t.want, t.family)
	if err != nil {
		return nil, err
	}
	if err := t.read(); err != nil {
		return nil, err
	}
	c := diff(t.live, want)
	t.live = nil
	if c.empty() {
		t.live = want
	}
	return c, nil
}

// forgetElements frees the memory of the set elements if the ruleset can recompute them.
func (t *Table) forgetElements() {
	if t.want.Again == nil {
		return
	}
	for i := range t.want.Sets {
		t.want.Sets[i].Elements = nil
	}
	if t.live != nil {
		clear(t.live.elems)
	}
}

// recallElements recomputes the set elements that forgetElements freed.
func (t *Table) recallElements() {
	if t.want.Again == nil {
		return
	}
	t.want.Sets = t.want.Again()
	if t.live != nil {
		for _, s := range t.want.Sets {
			t.live.elems[s.Name] = s.Elements
		}
	}
}

func (t *Table) observe() (*observed, error) {
	table, conn := t.kernel(), t.sock.nft
	if there, err := t.exists(); err != nil || !there {
		return nil, err
	}
	sets, err := conn.GetSets(table)
	if err != nil {
		return nil, err
	}
	chains, err := conn.ListChainsOfTableFamily(table.Family)
	if err != nil {
		return nil, err
	}
	rules, err := dumpRules(t.sock.raw, table)
	if err != nil {
		return nil, err
	}
	o := &observed{chains: map[string]chainShape{}, sets: map[string]setShape{}, elems: map[string]Elements{}}
	for _, s := range sets {
		o.sets[s.Name] = setShape{isMap: s.IsMap, interval: s.Interval}
		if o.elems[s.Name], err = dumpElements(t.sock.raw, table, s.Name); err != nil {
			return nil, err
		}
	}
	for _, c := range chains {
		if c.Table.Name != t.name {
			continue
		}
		cs := chainShape{hook: -1}
		if c.Hooknum != nil {
			cs = chainShape{hook: int(*c.Hooknum), priority: int(*c.Priority), typ: c.Type}
			if c.Policy != nil && *c.Policy != nftables.ChainPolicyAccept {
				cs.rules = "policy drop\n"
			}
		}
		cs.rules += rules[c.Name]
		o.chains[c.Name] = cs
	}
	return o, nil
}

// spotCheck verifies a change by reading back only the set elements that it touched.
func (t *Table) spotCheck(set string, e *elementChange) error {
	added := Elements{}
	for _, el := range e.add {
		added.Add(el)
		got, err := getElement(t.sock.raw, t.kernel(), set, el)
		if err != nil {
			return fmt.Errorf("element %x: %w", el.Key, err)
		}
		if got.Data != el.Data || got.Goto != el.Goto {
			return fmt.Errorf("element %x has a different value than the one that was written", el.Key)
		}
	}
	for _, el := range e.del {
		if _, kept := added[ElementID{el.Key, el.End}]; kept {
			continue
		}
		// For a deleted element, the kernel may return the end of another range instead of an error.
		got, err := getElement(t.sock.raw, t.kernel(), set, el)
		if gone := errors.Is(err, os.ErrNotExist) || err == nil && (got.Key != el.Key || got.End != el.End); !gone {
			return fmt.Errorf("element %x still exists after it was deleted (%v)", el.Key, err)
		}
	}
	return nil
}
