package docker

import (
	"net/netip"
	"os"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestOwnHostsFile(t *testing.T) {
	tf := &TaskFiles{resolvers: newFileStore(t.TempDir(), onDisk)}
	pool := netip.MustParsePrefix("fd00:1::/96")
	s := &api.NodeState{Networks: map[string]*api.Network{"ing": {IPv6: pool, Spec: swarm.NetworkSpec{Ingress: true}}, "app": {IPv6: pool}}}
	a := &api.Assignment{Revision: &api.Revision{}, Task: &api.Task{Meta: api.Meta{ID: "t1"}, Networks: []api.Attachment{
		{NetworkID: "ing", Addr: netip.MustParsePrefix("10.0.0.8/24"), Dual: true},
		{NetworkID: "app", Addr: netip.MustParsePrefix("10.0.1.8/24")},
	}}}
	a.Revision.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}

	files := tf.ownHostsFile(s, a, &container.HostConfig{ExtraHosts: []string{"db:2001:db8::1"}}, nil)
	if len(files) != 1 {
		t.Fatalf("files: %v", files)
	}
	files[0].uid, files[0].gid = os.Getuid(), os.Getgid()
	mounts, err := tf.resolvers.put("t1", files)
	if err == nil {
		err = tf.addOwnName(a, "0123456789abcdef", &container.Config{Domainname: "example.com"}, mounts)
	}
	if err != nil {
		t.Fatal(err)
	}
	want := standardHosts + "2001:db8::1\tdb\n10.0.0.8\t0123456789ab.example.com 0123456789ab\n10.0.1.8\t0123456789ab.example.com 0123456789ab\n"
	if got, err := os.ReadFile(mounts[0].Source); err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}

	for why, host := range map[string]*container.HostConfig{
		"the service mounts one":           {Mounts: []mount.Mount{{Target: "/etc//hosts"}}},
		"only the engine knows an address": {ExtraHosts: []string{"host:host-gateway"}},
	} {
		if tf.ownHostsFile(s, a, host, nil) != nil {
			t.Errorf("the task has its own file although %s", why)
		}
	}
	a.Task.Networks[1].Dual = true
	if tf.ownHostsFile(s, a, &container.HostConfig{}, nil) != nil {
		t.Error("the task has its own file although its network asks for IPv6")
	}
}
