package swarmimport

import (
	"errors"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestWireGuardOfNewCluster(t *testing.T) {
	for name, tt := range map[string]struct {
		next               string
		args               []string
		isWanted, declines bool
	}{
		"private nodes":          {next: "10.0.0.2"},
		"a later node is public": {next: "192.0.2.2", isWanted: true},
		"asked for":              {next: "10.0.0.2", args: []string{"--wireguard"}, isWanted: true},
		"declined":               {next: "192.0.2.2", args: []string{"--wireguard=false"}, declines: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := Command(Checks{}).Flags
			line, err := f.Parse(tt.args, false)
			if err != nil {
				t.Fatal(err)
			}
			if err := f.Assign(line.Flags...); err != nil {
				t.Fatal(err)
			}
			j := &journal{Node: Node{Addr: "10.0.0.1"}, Next: []Node{{Addr: tt.next}}}
			request := initRequest(f, j)
			if (request.WireGuard != nil) != tt.isWanted || api.DeclinesWireGuard(request.Spec.Labels) != tt.declines {
				t.Errorf("the request has the network %v and the labels %v", request.WireGuard, request.Spec.Labels)
			}
			s := importer{checks: Checks{WireGuard: func() error { return errors.New("no tun device") }}}
			if err := s.checkWireGuard(f, j.Next); (err != nil) != tt.isWanted {
				t.Errorf("on a machine that cannot use WireGuard: %v", err)
			}
		})
	}
}
