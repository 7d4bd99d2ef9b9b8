package remote

import (
	"context"
	"encoding/json"
	"io"
	"net/netip"

	"shoal/internal/api"
)

// methodAddresses asks which of some addresses another machine on the node's link has.
const methodAddresses = "taken-addresses"

func (n *Node) takenAddresses(ctx context.Context, args json.RawMessage, w io.Writer) error {
	var all []netip.Prefix
	if err := json.Unmarshal(args, &all); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(n.Probe(ctx, all))
}

// Taken implements control.LinkProber.
func (n *Nodes) Taken(ctx context.Context, all []netip.Prefix, nodeIDs []string) map[string][]api.TakenAddr {
	if len(nodeIDs) == 0 {
		return nil
	}
	return askAll[[]api.TakenAddr](ctx, n, methodAddresses, all, nodeIDs...)
}
