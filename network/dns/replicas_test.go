package dns

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestReplicaNames(t *testing.T) {
	ready := func(slot int, revision uint64, addr string) api.Backend {
		return api.Backend{TaskID: addr, NodeID: "n1", Slot: slot, Revision: revision, Hosts: []string{"shared"}, Networks: []api.Attachment{at("front", addr)}}
	}
	starting := func(slot int, addr, host string) api.StartingTask {
		return api.StartingTask{TaskID: addr, NodeID: "n2", Slot: slot, Hosts: []string{host}, Started: true, Networks: []api.Attachment{at("front", addr)}}
	}
	silent := ready(4, 2, "10.0.1.42")
	silent.Listening = &api.Listening{NoPorts: true}
	names := []api.ServiceNames{{NetworkID: "front"}}
	state := world()
	state.Tasks["both"].Revision.Spec.Labels = map[string]string{api.StackLabel: "shop--pr"}
	state.Endpoints = map[string]*api.Endpoint{
		"api": {
			ServiceID: "api", ServiceName: "shop_api", Stack: "shop", Names: names,
			Backends: []api.Backend{ready(1, 1, "10.0.1.11"), ready(2, 1, "10.0.1.21"), ready(2, 2, "10.0.1.22"), ready(4, 1, "10.0.1.41"), silent},
			Starting: []api.StartingTask{starting(1, "10.0.1.12", "shared"), starting(3, "10.0.1.31", "third")},
		},
		"db": {ServiceID: "db", ServiceName: "shop_db", Stack: "shop", Names: names, Backends: []api.Backend{ready(1, 1, "10.0.1.51")}},
		"preview": {
			ServiceID: "preview", ServiceName: "shop--pr_db", Stack: "shop--pr", PreviewOf: "shop", Names: names,
			Starting: []api.StartingTask{starting(1, "10.0.1.61", "other")},
		},
	}
	zone := Compile(state, nil)
	for _, c := range []struct{ stack, name, want string }{
		{name: "shop-api-1", want: "[10.0.1.11]"},
		{name: "shop-api-2", want: "[10.0.1.22]"},
		{name: "shop-api-3", want: "[10.0.1.31]"},
		{name: "shop-api-4", want: "[10.0.1.41]"},
		{name: "shop-api-5", want: "[]"},
		{name: "third", want: "[10.0.1.31]"},
		{name: "shared", want: "[10.0.1.11 10.0.1.21 10.0.1.22 10.0.1.41 10.0.1.42 10.0.1.51]"},
		{name: "tasks.shop_api", want: "[10.0.1.11 10.0.1.21 10.0.1.22 10.0.1.41 10.0.1.42]"},
		{name: "tasks.shop--pr_db", want: "[10.0.1.61]"},
		{name: "shop-db-1", want: "[10.0.1.51]"},
		{stack: "shop--pr", name: "shop-db-1", want: "[10.0.1.61]"},
	} {
		if got, _ := zone.Lookup(Client{Networks: []string{"front"}, Stack: c.stack}, c.name); fmt.Sprint(got) != c.want {
			t.Errorf("%s in stack %q is %s, want %s", c.name, c.stack, got, c.want)
		}
	}
}
