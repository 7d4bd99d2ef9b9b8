package migration

import (
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// codeNetworkProblem derives the code that release 0.4.0 does not store from the text.
func codeNetworkProblem(n *api.Node) bool {
	if n.NetworklessCode != "" || !strings.HasPrefix(n.Networkless, "its network cannot be set up: ") {
		return false
	}
	n.NetworklessCode = api.ReasonNetworkFailed
	return true
}

// redactAddressProblems removes the output of the --address-command, which nodes of release 0.3.0 report in the form
// "/PATH: exit status N: OUTPUT".
func redactAddressProblems(n *api.Node) (changed bool) {
	n.HeldAddrs = slices.Clone(n.HeldAddrs)
	for i, held := range n.HeldAddrs {
		if strings.HasPrefix(held.Problem, "/") {
			n.HeldAddrs[i].Problem = api.AddressCommandProblem("no exit status")
			changed = true
		}
	}
	return changed
}

// redactedProblem replaces the errors that release 0.3.0 has stored. They may quote the answer of a server that has got
// a secret. The next attempt stores a safe text.
const redactedProblem = "the last attempt failed"

// replyCodes matches the codes at the start of an SMTP reply.
var replyCodes = lazyregexp.New(`^\d{3}( [245]\.\d{1,3}\.\d{1,3}\b)?`)

func redactReceiver(r *api.Receiver) (changed bool) {
	if r.Problem != "" && !r.ProblemIsPublic {
		r.Problem, r.ProblemIsPublic = redactedProblem, true
		changed = true
	}
	r.Refused = maps.Clone(r.Refused)
	for to, reply := range r.Refused {
		if codes := replyCodes().FindString(reply); codes != reply {
			r.Refused[to] = codes
			changed = true
		}
	}
	return changed
}

// redactAuditDelivery leaves ProblemIsPublic unset, so that the next failure replaces the text.
func redactAuditDelivery(d *api.AuditDelivery) bool {
	if d.Problem == "" || d.Problem == redactedProblem || d.ProblemIsPublic {
		return false
	}
	d.Problem = redactedProblem
	return true
}
