package underlay

import (
	"bufio"
	"encoding/json"
	"io"
	"net/netip"

	"shoal/internal/api"
	"shoal/network/netkit"
)

// The daemon opens a connection to the process for each request, and both send lines of JSON. The process
// outlives upgrades of the daemon, so fields may only be added.

// controlSocket is in a directory that only root may enter.
const controlSocket = "/run/" + netkit.Underlay + "/control.sock"

// request has one field set.
type request struct {
	Set     *Config    `json:",omitempty"`
	Status  bool       `json:",omitempty"`
	Measure bool       `json:",omitempty"` // with Status
	Watch   bool       `json:",omitempty"` // answered again and again
	Carry   netip.Addr `json:",omitzero"`  // followed by a stream, and not answered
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
