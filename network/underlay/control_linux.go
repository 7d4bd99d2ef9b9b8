package underlay

import (
	"bufio"
	"encoding/json"
	"io"
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// The daemon opens one connection to the WireGuard process per request, and both sides send lines of JSON.
// The process keeps running across daemon upgrades, so fields may be added but never changed or removed.

// controlSocket is the WireGuard process's control socket. It is in a directory that only root can access.
const controlSocket = "/run/" + netkit.Underlay + "/control.sock"

// request is a control request to the WireGuard process. Exactly one operation field is set.
type request struct {
	Set    *Config `json:",omitempty"`
	Status bool    `json:",omitempty"`
	// Measure is an option of the Status request: all paths to peers are measured before the status is returned.
	Measure bool `json:",omitempty"`
	// Watch requests a stream of responses that list the relays that are unreachable over UDP, instead of a
	// single response.
	Watch bool `json:",omitempty"`
	// Carry turns this control connection into a path for WireGuard packets to the peer with this address.
	// The packet data follows the request, and no response is sent.
	Carry netip.Addr `json:",omitzero"`
}

type answer struct {
	Error     string              `json:",omitempty"`
	Status    *api.UnderlayStatus `json:",omitempty"`
	Unreached []netip.Addr        `json:",omitempty"`
}

func writeLine(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }

func readLine(r *bufio.Reader, v any) error {
	line, err := r.ReadBytes('\n')
	if err != nil {
		return err
	}
	return json.Unmarshal(line, v)
}
