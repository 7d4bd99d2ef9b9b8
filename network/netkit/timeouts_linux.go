package netkit

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Timeouts is a set of conntrack timeouts that specific nftables rules apply instead of the host's settings.
// The kernel never updates an existing timeout object, and the values are not read back. The name therefore
// contains a hash of the values, so that rules with different timeouts are recognized as different.
type Timeouts struct {
	Name string
	TCP  expr.CtStatePolicyTimeout // timeout in seconds for each TCP state; must contain all states
}

// forgetResets is the name prefix of the timeout object that ForgetResets returns.
const forgetResets = "reset_is_end"

// ForgetResets returns conntrack timeouts that remove a TCP connection's entry as soon as the connection is
// reset. By default, the kernel would keep the entry for ten seconds and send a client that reconnects from
// the same port to the old backend. (The kernel does create a new entry if the client sent the reset, or if
// the side that closed first did not send the reset.)
//
// An open connection is not removed too early, because conntrack ignores a reset whose sequence number is not
// the next expected number, just as the receiver may. But once one side has closed, newer kernels do not
// check the sequence number, so an attacker who can forge packets can cut off the data that the other side is
// still sending.
//
// All other timeouts are copied from the host's settings at the time of the call. ForgetResets returns an
// error if the kernel does not support per-rule timeouts.
func ForgetResets() (Timeouts, error) {
	t := Timeouts{TCP: expr.CtStatePolicyTimeout{}}
	for state, name := range map[uint16]string{
		expr.CtStateTCPSYNSENT:     "syn_sent",
		expr.CtStateTCPSYNSENT2:    "syn_sent",
		expr.CtStateTCPSYNRECV:     "syn_recv",
		expr.CtStateTCPESTABLISHED: "established",
		expr.CtStateTCPFINWAIT:     "fin_wait",
		expr.CtStateTCPCLOSEWAIT:   "close_wait",
		expr.CtStateTCPLASTACK:     "last_ack",
		expr.CtStateTCPTIMEWAIT:    "time_wait",
		expr.CtStateTCPRETRANS:     "max_retrans",
		expr.CtStateTCPUNACK:       "unacknowledged",
	} {
		b, err := os.ReadFile(filepath.Join("/proc/sys/net/netfilter", "nf_conntrack_tcp_timeout_"+name))
		if err != nil {
			return t, fmt.Errorf("read the host's conntrack timeouts: %w", err)
		}
		seconds, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 32)
		if err != nil {
			return t, fmt.Errorf("read the host's conntrack timeouts: %w", err)
		}
		t.TCP[state] = uint32(seconds)
	}
	t.TCP[expr.CtStateTCPCLOSE] = 0
	h := sha256.New()
	for _, state := range slices.Sorted(maps.Keys(t.TCP)) {
		h.Write(binary.BigEndian.AppendUint32(nil, t.TCP[state]))
	}
	t.Name = forgetResets + "_" + hex.EncodeToString(h.Sum(nil)[:4])
	return t, InNewNetNS(tryRule(prerouting, t.Use(), t))
}

// Use returns the expression that applies these conntrack timeouts to a new TCP connection.
func (t Timeouts) Use() []expr.Any {
	return []expr.Any{&expr.Objref{Type: int(nftables.ObjTypeCtTimeout), Name: t.Name}}
}

// libraryTimeouts protects a global map of the nftables library, to which the library writes the timeouts that it encodes.
// The tables for IPv4 and IPv6 are written at the same time, and concurrent writes to a map end the process.
var libraryTimeouts sync.Mutex

// queue adds the timeouts to a netlink batch. The library fills in missing states from its global map, so t.TCP must
// contain all states.
func (t Timeouts) queue(conn *nftables.Conn, table *nftables.Table) {
	libraryTimeouts.Lock()
	defer libraryTimeouts.Unlock()
	conn.AddObj(&nftables.NamedObj{
		Table: table, Name: t.Name, Type: nftables.ObjTypeCtTimeout,
		Obj: &expr.CtTimeout{L3Proto: uint16(table.Family), L4Proto: unix.IPPROTO_TCP, Policy: t.TCP},
	})
}
