package docker

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestSharesNames(t *testing.T) {
	network := func(stack, driver string) *api.Network {
		n := &api.Network{}
		n.Spec.Labels = map[string]string{api.StackLabel: stack}
		n.Spec.DriverConfiguration = &swarm.Driver{Name: driver}
		return n
	}
	s := &api.NodeState{Networks: map[string]*api.Network{
		"own": network("blog", ""), "shop": network("shop", ""), "free": network("", ""), "lan": network("blog", "macvlan"),
		"ingress": {Spec: swarm.NetworkSpec{Ingress: true}},
	}}
	for id, n := range s.Networks {
		n.ID = id
	}
	for name, c := range map[string]struct {
		stack    string
		scope    *api.Scope
		networks []string // cluster networks
		others   []string // networks of the engine, and node-local networks
		servers  []string
		want     bool
	}{
		"only with its stack":    {stack: "blog", networks: []string{"own"}},
		"on ingress, too":        {stack: "blog", networks: []string{"own", "ingress"}, want: true},
		"with another stack":     {stack: "blog", networks: []string{"shop"}, want: true},
		"with all stacks":        {stack: "blog", networks: []string{"free"}, want: true},
		"without a stack":        {networks: []string{"free"}, want: true},
		"a new version":          {scope: &api.Scope{Stack: "blog"}, networks: []string{"own"}},
		"on no network":          {stack: "blog"},
		"on the engine's bridge": {stack: "blog", networks: []string{"ingress"}, others: []string{api.BridgeNetwork}},
		"on a node's network":    {stack: "blog", networks: []string{"ingress"}, others: []string{"lan"}},
		"with servers":           {stack: "blog", networks: []string{"ingress"}, servers: []string{"10.1.1.1"}},
	} {
		a := &api.Assignment{Scope: c.scope, Task: &api.Task{}, Revision: &api.Revision{}}
		spec := &a.Revision.Spec
		spec.Labels = map[string]string{api.StackLabel: c.stack}
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{DNSConfig: &swarm.DNSConfig{Nameservers: c.servers}}
		for _, id := range c.networks {
			a.Task.Networks = append(a.Task.Networks, api.Attachment{NetworkID: id})
			spec.TaskTemplate.Networks = append(spec.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: id})
		}
		for _, id := range c.others {
			spec.TaskTemplate.Networks = append(spec.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: id})
		}
		if got := usesClusterDNSDirectly(s, a); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestMountsResolvConf(t *testing.T) {
	if mountsResolvConf([]mount.Mount{{Target: "/etc"}}, []file{{target: "/etc/motd"}}) {
		t.Error("other files count")
	}
	if !mountsResolvConf([]mount.Mount{{Target: "/etc//resolv.conf"}}, nil) || !mountsResolvConf(nil, []file{{target: "/etc/resolv.conf"}}) {
		t.Error("a mount and a config count")
	}
}

func TestResolvConfText(t *testing.T) {
	host, servers := parseResolvConf("# comment\nnameserver 127.0.0.53\ndomain old\nsearch corp.example lan\noptions edns0 ndots:x\noptions timeout:3\nsearch\n")
	if len(servers) != 1 || servers[0] != systemdServer {
		t.Errorf("servers %q", servers)
	}
	for _, c := range []struct {
		service      *swarm.DNSConfig
		engine, host resolverSettings
		want         string
	}{
		{want: "options ndots:0\n"},
		{host: host, want: "search corp.example lan\noptions edns0 timeout:3 ndots:0\n"},
		{host: host, engine: resolverSettings{Search: []string{"b"}}, want: "search b\noptions edns0 timeout:3 ndots:0\n"},
		{
			host: host, engine: resolverSettings{Search: []string{"b"}, Options: []string{"rotate"}},
			service: &swarm.DNSConfig{Search: []string{"."}, Options: []string{"ndots:2"}}, want: "options ndots:2\n",
		},
	} {
		want := "# Written by shoal when it created the container. Changes stay as long as that.\nnameserver 169.254.1.1\n" + c.want
		if got := string(resolvConfText([]string{"169.254.1.1"}, c.service, c.engine, c.host)); got != want {
			t.Errorf("%s\nwant\n%s", got, want)
		}
	}
}
