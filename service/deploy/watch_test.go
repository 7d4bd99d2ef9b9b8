package deploy

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

func TestCancelShowsOnlyTheRollback(t *testing.T) {
	log := []api.DeploymentEvent{
		{Position: 1, Type: api.EventNotice, Text: "Saving the data"},
		{Position: 2, Type: api.EventWriting, Text: "Updating service shop_web"},
		{Position: 3, Type: api.EventReverting, Name: "shop", Detail: "release 1"},
	}
	running := api.DeploymentStatus{ID: "d1", Stack: "shop", Phase: api.DeploymentRunning}
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer any = running
		if r.Method == http.MethodGet {
			answer = api.DeploymentUpdate{Status: api.DeploymentStatus{Phase: api.DeploymentFinished}, Events: log}
		}
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			t.Error(err)
		}
	}))
	defer leader.Close()
	var shown []string
	d := Deployer{Cluster: client.New(leader.URL, leader.Client().Transport), OnEvent: func(e events.Event) { shown = append(shown, e.String()) }}
	if err := d.Cancel(t.Context(), "shop", Options{}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"Rolling back stack shop to release 1"}, shown); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}
