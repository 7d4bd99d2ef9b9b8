package daemon

import (
	"context"
	"fmt"
	"os"
	"slices"

	"shoal/network/netkit"
	"shoal/network/underlay"
	"shoal/network/wireguard"
)

// ServeWireGuard runs a WireGuard device in a process of its own; see underlay.Serve and
// wireguard.Serve. The daemon starts it with wireguardCommand and the device's name.
func ServeWireGuard(ctx context.Context, name string) error {
	logf := func(format string, args ...any) { fmt.Fprintf(os.Stderr, "wireguard: "+format+"\n", args...) }
	if name == netkit.Underlay {
		return underlay.Serve(ctx, logf)
	}
	return wireguard.Serve(ctx, name, logf)
}

var wireguardCommand = []string{"system", "wireguard"}

// wireguardHelper returns the command with further arguments; nil if this program cannot be found.
func wireguardHelper(args ...string) []string {
	exe, err := os.Executable()
	if err != nil {
		return nil
	}
	return slices.Concat([]string{exe}, wireguardCommand, args)
}

func newWireGuard() *wireguard.Device { return wireguard.New(netkit.WireGuard, wireguardHelper()...) }
