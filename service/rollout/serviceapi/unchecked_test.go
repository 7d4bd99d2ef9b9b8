package serviceapi

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestPortWithoutAResultGetsANote(t *testing.T) {
	closed := []api.Note{{Code: api.ReasonNotListening, Port: 81}}
	notes := withUncheckedPorts(closed, []uint16{8, 80, 81}, map[string]api.RouteProbe{"t1": {Open: []uint16{80}}})
	want := api.Note{Text: health.PortUnchecked + "8 (no result from a node)", Code: api.ReasonPortUnchecked, Port: 8}
	if len(notes) != 2 || notes[1] != want {
		t.Errorf("notes %+v", notes)
	}
}
