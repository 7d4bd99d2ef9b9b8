package decide

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPeerNamesHint(t *testing.T) {
	for name, c := range map[string]struct {
		variable, output string
		change           func(*Follower)
		want             string
	}{
		"replica name":     {variable: "PEERS=shop-db-2:2380", want: "the name shop-db-2, which resolves only to tasks that are ready"},
		"hostname in logs": {output: "lookup node2: no such host", want: "label shoal.apart=db"},
		"all tasks":        {variable: "SEEDS=tasks.db", want: "use names such as shop-db-2"},
		"other service":    {variable: "A=tasks.db-proxy B=shop-db-proxy-1 C=my-node2"},
		"one is ready":     {variable: "SEEDS=tasks.db", change: func(f *Follower) { f.hasReadyTask = true }},
		"never started":    {variable: "SEEDS=tasks.db", change: func(f *Follower) { f.hasWaitedUnready = false }},
		"one replica":      {variable: "SEEDS=tasks.db", change: func(f *Follower) { *f.spec.Mode.Replicated.Replicas = 1 }},
		"compose project":  {variable: "SEEDS=tasks.db", change: func(f *Follower) { f.spec.Labels[api.ComposeLabel] = "true" }},
		"has the label":    {variable: "PEERS=shop-db-2", change: func(f *Follower) { f.spec.Labels[api.ApartLabel] = "db" }},
	} {
		f := &Follower{hasWaitedUnready: true}
		f.spec.Annotations = swarm.Annotations{Name: "shop_db", Labels: map[string]string{api.StackLabel: "shop"}}
		f.spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(3))}
		f.spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Hostname: "node{{.Task.Slot}}", Env: []string{c.variable}}
		if c.change != nil {
			c.change(f)
		}
		if got := f.PeerNamesHint([]string{c.output}); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
