package netkit

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

const (
	// chunk is the number of set elements per netlink message. Netlink attributes have 16-bit lengths, and
	// the kernel silently truncates a longer list.
	chunk = 500
	// sockBuffer is the netlink socket buffer size. It must hold a whole batch and its acknowledgments, one
	// per message. With the default size, acknowledgments are lost (ENOBUFS) beyond about 200 messages. The
	// kernel only allocates the memory that is actually used.
	sockBuffer = 64 << 20
	// spotCheckMax is the largest number of changed elements that are verified one by one. For larger
	// changes, it is cheaper to read back the whole table.
	spotCheckMax = 128
)

// Table keeps one nftables table in sync with a Ruleset. Packets never see a half-written table, even if they
// are looked up in two maps during a change; see change.steps. Every write is read back, because an
// acknowledged write is not always complete.
type Table struct {
	family Family
	name   string
	log    *zap.Logger

	mu   sync.Mutex
	want *Ruleset
	// live is the known state of the nftables table in the kernel. Between calls, it is either nil (unknown)
	// or the desired ruleset (want) in comparable form, and then it shares its maps with that ruleset. During
	// a call, it may hold the state that was read from the kernel.
	live *observed
	sock *sockets
	// verifiedGeneration is the nftables generation in which Verify last found the table correct, or nil. Set does
	// not reset it: if the ruleset differs, Set either starts a new generation by writing, or sets live to nil.
	verifiedGeneration *uint32

	postponed postponements
}

// NewTable returns a Table. It does not access the kernel yet.
func NewTable(family Family, name string, log *zap.Logger) *Table {
	return &Table{family: family, name: name, log: log}
}

// Set makes the kernel's nftables table match want. The Table takes ownership of want. Content that already
// matches is left alone, so a restarted daemon finds its table and changes nothing.
func (t *Table) Set(want *Ruleset) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.forgetElements()
	if t.live != nil {
		t.recallElements()
	}
	t.want = want
	return t.converge()
}

// Patch applies an incremental change to the ruleset that was set last. Its cost depends only on the size of
// the change.
func (t *Table) Patch(p Patch) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.want == nil {
		return fmt.Errorf("patch nftables table %s: no ruleset has been set yet", t.name)
	}
	defer t.forgetElements()
	t.want.Again = p.Again
	t.verifiedGeneration = nil
	c := &change{elems: map[string]*elementChange{}}
	whole := t.live == nil // whether the whole ruleset must be read or written, not only the change
	for _, ch := range p.Chains {
		if slices.ContainsFunc(t.want.Chains, func(have Chain) bool { return have.Name == ch.Name }) {
			continue
		}
		t.want.Chains = append(t.want.Chains, ch)
		c.add = append(c.add, ch.Name)
	}
	for i := range t.want.Sets {
		s := &t.want.Sets[i]
		del, add := p.Del[s.Name], p.Add[s.Name]
		if e := diffElements(del, add); e != nil {
			c.elems[s.Name] = e
			whole = whole || s.Interval
		}
		if p.Again != nil {
			continue
		}
		for id := range del {
			delete(s.Elements, id)
		}
		maps.Copy(s.Elements, add)
	}
	if whole || c.size() > spotCheckMax {
		t.recallElements()
	}
	switch {
	case t.live == nil:
		return t.converge()
	case c.empty():
		return nil
	}
	want, err := shape(t.want, t.family)
	if err != nil {
		return err
	}
	if err := t.write(c, want); err != nil {
		t.recallElements()
		return t.startOver(err)
	}
	return nil
}

// Verify reads the nftables table back and repairs it if another program has changed it. It reports whether a
// repair was needed. It reads nothing if no program has written to nftables since the table was last found correct.
func (t *Table) Verify() (repaired bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.want == nil {
		return false, nil
	}
	now, err := t.generation()
	if err != nil {
		return false, err
	}
	if t.live != nil && t.verifiedGeneration != nil && *t.verifiedGeneration == now {
		return false, nil
	}
	defer t.forgetElements()
	c, err := t.compare()
	if t.postponed.shouldPostpone(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if c.empty() {
		t.verifiedGeneration = &now
		return false, nil
	}
	return true, t.converge()
}

// Differs reads the nftables table back and describes how it differs from the desired ruleset. It returns ""
// if there is no difference. It does not repair the table.
func (t *Table) Differs() (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.want == nil {
		return "", nil
	}
	defer t.forgetElements()
	c, err := t.compare()
	switch {
	case err != nil:
		return "", err
	case c.empty():
		return "", nil
	case c.rebuild:
		return fmt.Sprintf("nftables table %s is missing, or its rules are not the rules that shoal wrote", t.name), nil
	default:
		return fmt.Sprintf("nftables table %s: %d chains and %d elements differ", t.name, len(c.add)+len(c.del), c.size()), nil
	}
}

// Exists reports whether the kernel has an nftables table with this name, regardless of its content.
func (t *Table) Exists() (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.open(); err != nil {
		return false, err
	}
	return t.exists()
}

func (t *Table) exists() (bool, error) {
	tables, err := t.sock.nft.ListTablesOfFamily(nftables.TableFamily(t.family))
	if err != nil {
		return false, fmt.Errorf("list nftables tables: %w", err)
	}
	return slices.ContainsFunc(tables, func(k *nftables.Table) bool { return k.Name == t.name }), nil
}

// Clear removes the nftables table from the kernel and forgets the desired ruleset.
func (t *Table) Clear() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.want, t.live = nil, nil
	if err := t.open(); err != nil {
		return err
	}
	defer t.close()
	c := t.sock.nft
	// Add the table first, so that the deletion succeeds even if the table does not exist.
	c.DelTable(c.AddTable(t.kernel()))
	if err := c.Flush(); err != nil {
		return fmt.Errorf("remove nftables table %s: %w", t.name, err)
	}
	return nil
}

func (t *Table) kernel() *nftables.Table {
	return t.family.table(t.name)
}

// converge writes the difference between the kernel's table and the desired ruleset, and verifies the result.
// If that fails, it rewrites the whole table once.
func (t *Table) converge() error {
	want, err := shape(t.want, t.family)
	if err != nil {
		t.live = nil // The cached state belongs to the previous ruleset.
		return err
	}
	if t.live == nil {
		if err := t.read(); err != nil {
			return err
		}
	}
	c := diff(t.live, want)
	if c.empty() {
		t.live = want
		return nil
	}
	if err := t.write(c, want); err != nil {
		return t.startOver(err)
	}
	return nil
}

// startOver rewrites the whole table after a failed write. Another program may have changed the table between
// the read and the write.
func (t *Table) startOver(cause error) error {
	want, err := shape(t.want, t.family)
	if err != nil {
		return err
	}
	if err := t.write(&change{rebuild: true}, want); err != nil {
		t.live = nil
		return fmt.Errorf("write nftables table %s: %w", t.name, err)
	}
	t.log.Warn("nftables table was changed unexpectedly; rewrote it", zap.String("table", t.name), zap.Error(cause))
	return nil
}

// After many elements were added to a set, the kernel grows its hash table in the background. A listing can miss elements
// meanwhile, so a table that differs is read again.
const (
	readBackAttempts = 3
	readBackPause    = 50 * time.Millisecond
)

// readBack reads the whole table, and returns an error if it is not the wanted one.
func (t *Table) readBack(want *observed) error {
	for attempt := 1; ; attempt++ {
		if err := t.read(); err != nil {
			return err
		}
		left := diff(t.live, want)
		if left.empty() {
			return nil
		}
		if left.rebuild || attempt == readBackAttempts {
			return fmt.Errorf("the table does not match after writing it: %d elements differ, sets or chains differ: %t", left.size(), left.rebuild)
		}
		time.Sleep(readBackPause)
	}
}

func (t *Table) write(c *change, want *observed) error {
	if err := t.open(); err != nil {
		return err
	}
	t.live = nil
	for _, step := range c.steps(t.want) {
		if step.isCleanup {
			awaitPacketsInFlight()
		}
		if err := t.commit(step); err != nil {
			t.close() // The socket may still hold unread replies.
			return err
		}
	}
	if c.rebuild || c.size() > spotCheckMax {
		if err := t.readBack(want); err != nil {
			return err
		}
		t.live = want
		return nil
	}
	for name, e := range c.elems {
		if err := t.spotCheck(name, e); err != nil {
			t.close()
			return fmt.Errorf("read back %s: %w", name, err)
		}
	}
	t.live = want
	return nil
}

// membarrierGlobal is the kernel's MEMBARRIER_CMD_GLOBAL.
const membarrierGlobal = 1

// awaitPacketsInFlight returns when every packet that the kernel was processing has left its hook. A commit does not
// wait for that, and a packet can stall between two lookups for longer than two commits take, for example while a
// hypervisor runs another machine. Hooks run in RCU read-side sections, and this command waits for an RCU grace period,
// which takes some milliseconds.
func awaitPacketsInFlight() {
	_, _, _ = unix.Syscall(unix.SYS_MEMBARRIER, membarrierGlobal, 0, 0) // A kernel with nohz_full refuses the command.
}

// commit writes a change in one transaction, and then adds the rules that need raw encoding.
func (t *Table) commit(c *change) error {
	if err := t.queue(t.sock.nft, c); err != nil {
		return err
	}
	if err := t.sock.nft.Flush(); err != nil {
		return err
	}
	for _, ch := range t.want.Chains {
		if !ch.raw() || !c.rebuild && !slices.Contains(c.add, ch.Name) {
			continue
		}
		for _, r := range ch.Rules {
			if err := addRaw(t.sock.raw, t.kernel(), ch.Name, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// queue adds a change to one netlink batch, in an order that lets the kernel resolve the references between
// chains, sets and rules.
func (t *Table) queue(conn *nftables.Conn, c *change) error {
	table := t.kernel()
	if c.rebuild {
		conn.DelTable(conn.AddTable(table))
		conn.AddTable(table)
		for _, timeouts := range t.want.Timeouts {
			timeouts.queue(conn, table)
		}
	}
	sets := map[string]*nftables.Set{}
	for i, s := range t.want.Sets {
		ks := &nftables.Set{
			Table: table, ID: uint32(i + 1), Name: s.Name, IsMap: s.isMap(), Interval: s.Interval, Counter: s.Counter,
			KeyType: s.Key, DataType: s.Data,
		}
		sets[s.Name] = ks
		if c.rebuild {
			if err := conn.AddSet(ks, nil); err != nil {
				return err
			}
		}
	}
	var added []Chain
	for _, ch := range t.want.Chains {
		if c.rebuild || slices.Contains(c.add, ch.Name) {
			conn.AddChain(kernelChain(table, ch))
			added = append(added, ch)
		}
	}
	for _, ch := range added {
		if ch.raw() {
			continue // commit adds the rules of this chain separately.
		}
		for _, r := range ch.Rules {
			text, err := r.comment(t.family)
			if err != nil {
				return err
			}
			conn.AddRule(&nftables.Rule{
				Table: table, Chain: kernelChain(table, ch), Exprs: r.Exprs,
				UserData: userdata.AppendString(nil, userdata.TypeComment, text),
			})
		}
	}
	for _, s := range t.want.Sets {
		e := c.elems[s.Name]
		switch {
		case c.rebuild:
			e = diffElements(nil, s.Elements)
		case e != nil && s.Interval && s.isMap():
			// Rewrite the whole interval map. If only the value of a range changed, the range's end element
			// would remain, and would overlap other ranges while its start element is missing.
			conn.FlushSet(sets[s.Name])
			e = diffElements(nil, s.Elements)
		}
		if e == nil {
			continue
		}
		if s.Interval {
			// The kernel expects the start of a range before its end. With any other order, it reports
			// overlaps that do not exist.
			slices.SortFunc(e.del, byKey)
			slices.SortFunc(e.add, byKey)
		}
		for part := range slices.Chunk(e.del, chunk) {
			if err := conn.SetDeleteElements(sets[s.Name], kernelElements(part)); err != nil {
				return err
			}
		}
		for part := range slices.Chunk(e.add, chunk) {
			if err := conn.SetAddElements(sets[s.Name], kernelElements(part)); err != nil {
				return err
			}
		}
	}
	for _, name := range c.del {
		conn.DelChain(&nftables.Chain{Table: table, Name: name})
	}
	return nil
}

// byKey orders set elements by key. For equal keys, the end of a range comes before the start of the next range.
func byKey(a, b Element) int {
	if c := strings.Compare(a.Key, b.Key); c != 0 || a.End == b.End {
		return c
	}
	if a.End {
		return -1
	}
	return 1
}

func kernelChain(table *nftables.Table, c Chain) *nftables.Chain {
	k := &nftables.Chain{Table: table, Name: c.Name}
	if c.Hook != nil {
		k.Type, k.Hooknum, k.Priority = c.Type, c.Hook, &c.Priority
		accept := nftables.ChainPolicyAccept
		k.Policy = &accept
	}
	return k
}

func kernelElements(in []Element) []nftables.SetElement {
	out := make([]nftables.SetElement, 0, len(in))
	for _, e := range in {
		k := nftables.SetElement{Key: []byte(e.Key), IntervalEnd: e.End}
		if e.Data != "" {
			k.Val = []byte(e.Data)
		}
		if e.Goto != "" {
			k.VerdictData = &expr.Verdict{Kind: expr.VerdictGoto, Chain: e.Goto}
		}
		out = append(out, k)
	}
	return out
}

// sockets holds the netlink sockets of a Table. They stay open between calls, because closing a socket that
// changed the ruleset blocks for about ten milliseconds while the kernel frees the replaced objects.
type sockets struct {
	nft *nftables.Conn
	raw *netlink.Conn // for operations that the nftables library does not support
}

func (t *Table) open() error {
	if t.sock != nil {
		return nil
	}
	raw, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	nft, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
		return errors.Join(c.SetReadBuffer(sockBuffer), c.SetWriteBuffer(sockBuffer))
	}))
	if err != nil {
		return errors.Join(fmt.Errorf("open nftables: %w", err), raw.Close())
	}
	t.sock = &sockets{nft: nft, raw: raw}
	return nil
}

func (t *Table) close() {
	if t.sock != nil {
		_, _ = t.sock.nft.CloseLasting(), t.sock.raw.Close()
		t.sock = nil
	}
}
