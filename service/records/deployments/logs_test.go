package deployments

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestLogIsBounded(t *testing.T) {
	var logs Logs
	d := &api.StoredDeployment{Meta: api.Meta{ID: "d"}, Runs: 1}
	log := logs.Open(d, nil)
	log.Add(api.DeploymentEvent{Type: api.EventOutput, Text: "build"})
	for range 2000 {
		log.Add(api.DeploymentEvent{Type: api.EventTasks, Text: strings.Repeat("<", 100)}) // JSON takes six bytes for each.
		log.Add(api.DeploymentEvent{Type: api.EventProgress})
	}
	events := log.Events()
	raw, err := json.Marshal(events)
	if err != nil || len(raw) > maxLog+len(events)+1 {
		t.Errorf("the log has %d bytes: %v", len(raw), err)
	}
	progress := slices.IndexFunc(events, func(e api.DeploymentEvent) bool { return e.Type == api.EventProgress })
	if events[0].Text != "build" || progress != len(events)-1 {
		t.Errorf("the log begins with %+v, and its first progress event is number %d of %d", events[0], progress, len(events))
	}

	// The next leader has only the first event, and a client has seen them all.
	log.Close()
	d.Runs++
	logs.Open(d, events[:1]).Add(api.DeploymentEvent{Type: api.EventNotice})
	if next, _, _ := logs.Read("d"); len(next) != 2 || next[1].Position <= events[progress].Position {
		t.Errorf("the next run has the events %+v", next)
	}
}

func TestUnfinishedServicesAreNotStored(t *testing.T) {
	var logs Logs
	log := logs.Open(&api.StoredDeployment{Meta: api.Meta{ID: "d"}, Runs: 1}, nil)
	log.Add(api.DeploymentEvent{Type: api.EventProgress, Progress: &api.DeploymentProgress{Note: "note", Unfinished: []string{"web"}}})
	if stored := log.Events()[0].Progress; stored.Unfinished != nil || stored.Note != "note" {
		t.Errorf("the stored progress is %+v", stored)
	}
	if live, _, _ := logs.Read("d"); !slices.Equal(live[0].Progress.Unfinished, []string{"web"}) {
		t.Errorf("a client gets the progress %+v", live[0].Progress)
	}
}

func TestProgressOfManyServices(t *testing.T) {
	var logs Logs
	log := logs.Open(&api.StoredDeployment{Meta: api.Meta{ID: "d"}}, nil)
	progress := &api.DeploymentProgress{}
	for i := range 5000 {
		name := fmt.Sprint("shop_", i)
		progress.Services = append(progress.Services, name+"  converged")
		progress.States = append(progress.States, api.ServiceProgress{Name: name, Result: api.ReleaseSucceeded})
	}
	progress.Services[4999], progress.States[4999].Result = "shop_4999  failed", api.ReleaseFailed
	log.Add(api.DeploymentEvent{Type: api.EventProgress, Progress: progress})
	if live, _, _ := logs.Read("d"); len(live) != 1 || len(live[0].Progress.States) != 5000 {
		t.Fatal("a client of the running deployment does not get all services")
	}
	stored := log.Events()[0].Progress
	if want := []string{"shop_4999  failed", "4999 more services are not listed"}; !slices.Equal(stored.Services, want) {
		t.Errorf("the stored progress has %q, want %q", stored.Services, want)
	}
}
