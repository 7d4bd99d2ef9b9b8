package doctor

import (
	"fmt"
	"time"
)

// oldKey is the age at which a node's WireGuard key is reported as too old. Keys are rotated daily, and later
// only if the rotation had to wait for a node that is down.
const oldKey = 48 * time.Hour

// encryption evaluates the state of encrypted networks. It is normal for two nodes to have no WireGuard
// handshake if they have not exchanged any traffic.
func (f *findings) encryption(e *Encryption, now time.Time) {
	if e == nil {
		return
	}
	const key = "this node's key"
	switch {
	case e.Error != "":
		f.fail(CheckEncryption, "WireGuard", "tasks on encrypted networks are cut off from other nodes: "+oneLine(e.Error),
			"fix the cause; in the meantime, no traffic is sent unencrypted")
		return
	case e.KeySince.IsZero():
		f.warn(CheckEncryption, key, "the managers do not know this node's WireGuard key yet", "run this check again in a moment; "+
			"if the warning persists, see the reachability check above")
	case now.Sub(e.KeySince) > oldKey:
		f.warn(CheckEncryption, key, "the key is "+formatDuration(now.Sub(e.KeySince))+" old and should have been rotated", "make sure that every node "+
			"is up, or remove nodes that will not come back; see the daemon's log for details")
	default:
		f.ok(CheckEncryption, key, "is "+formatDuration(now.Sub(e.KeySince))+" old")
	}
	silent := 0
	for _, o := range e.Others {
		switch {
		case o.NoKey != "":
			f.warn(CheckEncryption, o.Name, "the node cannot encrypt traffic: "+oneLine(o.NoKey), "fix the problem on that node; "+
				"until then, the node gets no tasks that use encrypted networks")
		case o.Unsaid:
			f.fail(CheckEncryption, o.Name, "encrypted packets were sent to the node, but it has never answered", "make sure that the WireGuard port is "+
				"open in both directions (see the reachability check above)")
		case o.Last.IsZero():
			silent++
		default:
			f.ok(CheckEncryption, o.Name, "the last WireGuard handshake was "+formatDuration(now.Sub(o.Last))+" ago")
		}
	}
	if silent > 0 {
		f.ok(CheckEncryption, fmt.Sprintf("%d of %d nodes", silent, len(e.Others)), "no encrypted traffic has been sent to these nodes yet")
	}
}
