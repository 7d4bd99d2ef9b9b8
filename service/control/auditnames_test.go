package control_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestAuditEntriesOfNodesGetNames(t *testing.T) {
	w := controltest.New(t)
	id := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"))).ID
	w.Put(&api.Task{Meta: api.Meta{ID: "t1"}, ServiceID: id, Slot: 2})
	err := w.Control.RecordAudit(t.Context(), "node1", []api.AuditEntry{
		{Action: "update", Kind: "service", Name: id, Refused: "no"},
		{Action: "read", Kind: "service", Name: id + "/logs", Refused: "no"},
		{Action: "exec", Kind: "task", Name: "t1", Refused: "no"},
		{Action: "remove", Kind: "service", Name: "unknown", Refused: "no"},
	})
	if err != nil {
		t.Fatal(err)
	}
	lines, _, err := w.Control.AuditLog(audit.Query{Refused: true, Stack: "shop"})
	var got []string
	for _, line := range lines {
		var e api.AuditEntry
		if err := json.Unmarshal(line.JSON, &e); err != nil {
			t.Fatal(err)
		}
		got = append(got, e.Name+" "+e.ID)
	}
	if want := []string{"shop_web " + id, "shop_web/logs " + id, "shop_web.2.t1 t1"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
