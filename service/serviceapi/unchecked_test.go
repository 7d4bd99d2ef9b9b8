package serviceapi

import (
	"strings"
	"testing"

	"shoal/cluster/api"
	"shoal/service/health"
)

func TestPortWithoutAResultGetsANote(t *testing.T) {
	closed := []string{api.NotListening + "81 yet"}
	notes := withUncheckedPorts(closed, []uint16{8, 80, 81}, map[string]api.RouteProbe{"t1": {Open: []uint16{80}}})
	if len(notes) != 2 || !strings.HasPrefix(notes[1], health.PortUnchecked+"8 ") {
		t.Errorf("notes %q", notes)
	}
}
