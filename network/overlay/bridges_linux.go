package overlay

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// bridgeName matches the interface names that container engines give to the bridges of their local networks.
var bridgeName = lazyregexp.New(`^(docker0|docker_gwbridge|br-[0-9a-f]{12})$`)

// listBridgesTimeout is the timeout for listing the container engine's bridges, because the engine may hang.
const listBridgesTimeout = 2 * time.Second

// bridges lists the bridge interfaces of the container engine's local networks. If the engine does not
// respond, its previous list is used.
func (o *Overlay) bridges(ctx context.Context) ([]string, error) {
	if o.ask != nil {
		ctx, cancel := context.WithTimeout(ctx, listBridgesTimeout)
		defer cancel()
		if named, err := o.ask(ctx); err == nil {
			o.named = named
		} else {
			o.log.Debug("cannot read the engine's bridges", zap.Error(err))
		}
	}
	links, err := netkit.Dump(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	var out []string
	for _, l := range links {
		name := l.Attrs().Name
		if l.Type() == "bridge" && (bridgeName().MatchString(name) || slices.Contains(o.named, name)) {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out, nil
}
