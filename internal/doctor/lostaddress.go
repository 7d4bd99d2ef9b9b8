package doctor

import (
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// LostAddress is a node's IP address that its host no longer has, and that the node has not replaced with a
// new address.
type LostAddress struct {
	Addr      string
	Interface string // the network interface that had the IP address
	Next      string // the IP address that the node would use after a restart of its daemon; "" if no address is available
}

// AddTo puts the finding about the lost IP address before the other findings, because it is their cause. It
// also removes the finding about a wrong data path address, which would recommend leaving the cluster.
func (a LostAddress) AddTo(others []Finding, node string) []Finding {
	others = slices.DeleteFunc(slices.Clone(others), func(f Finding) bool {
		return f.Reason != nil && f.Reason.Code == api.ReasonWrongDataPath && f.Reason.Name == a.Addr
	})
	return append([]Finding{a.finding(node)}, others...)
}

func (a LostAddress) finding(node string) Finding {
	text := fmt.Sprintf("interface %s no longer has this node's address %s, so other nodes cannot reach it", a.Interface, a.Addr)
	todo := fmt.Sprintf("restore %s on %s, or ", a.Addr, a.Interface)
	if a.Next != "" {
		todo += fmt.Sprintf(`restart the daemon to use %s instead ("systemctl restart shoal"); containers keep running`, a.Next)
	} else {
		todo += "make sure that the interface has exactly one IP address of that IP version, and restart the daemon"
	}
	return Finding{Check: CheckReach, Level: Fail, Subject: node, Text: text, Todo: todo}
}
