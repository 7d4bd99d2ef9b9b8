package coverage

import (
	"context"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

func objectActions() []action {
	return []action{
		{"try-network", 2, nil, tryNetwork},
		{"try-network-api", 1, nil, tryNetworkAPI},
		{"try-file", 2, oneOf("kind", "secret", "config"), tryFile},
		{"try-client-cert", 1, nil, tryClientCertificate},
	}
}

func tryNetwork(t *trial, _ story.Args) {
	t.run("network create --driver overlay --label trial=NAME NAME")
	t.expectListed("network ls --format {{.Name}}", true)
	for _, enabled := range []string{"true", "false"} {
		t.run("network update --ipv6=" + enabled + " NAME")
		t.expectText("the IPv6 setting of "+t.name, t.run("network inspect --format {{.EnableIPv6}} NAME"), enabled)
	}
	t.run("network rm NAME")
	t.expectListed("network ls --format {{.Name}}", false)

	t.atEnd("network rm NAME")
	t.run("network create --driver overlay --label trial=NAME NAME")
	t.run("network create --driver overlay --label trial=NAME NAME-unused")
	t.atEnd("service rm NAME")
	t.run("service create --detach --replicas 0 --name NAME --network NAME " + t.Image("web:1"))
	t.expectRefusal("network rm NAME", "in use")
	pruned := call(t, func(ctx context.Context, c *client.Client) (network.PruneReport, error) {
		return c.PruneNetworks(ctx, endpoint.NetworkFilter{Filters: filters.NewArgs(filters.Arg("label", "trial="+t.name))})
	})
	t.expect(slices.Equal(pruned.NetworksDeleted, []string{t.name + "-unused"}), "the prune has removed the networks %v", pruned.NetworksDeleted)

	time.Sleep(time.Millisecond) // Commands take no virtual time, so an earlier trial may have rotated the keys at this very moment.
	before := t.State().Cluster().WireGuardFrom
	t.run("network rotate-keys")
	t.expect(t.State().Cluster().WireGuardFrom.After(before), "the rotation of the keys has not begun")
}

// tryNetworkAPI uses the endpoints for the cluster's own networks. Commands reach them only through Docker's endpoints.
func tryNetworkAPI(t *trial, _ story.Args) {
	isListed := func() bool {
		all := call(t, func(ctx context.Context, c *client.Client) ([]network.Inspect, error) {
			return c.Networks(ctx, endpoint.NetworkFilter{})
		})
		return slices.ContainsFunc(all, func(n network.Inspect) bool { return n.Name == t.name })
	}
	created := call(t, func(ctx context.Context, c *client.Client) (network.CreateResponse, error) {
		return c.CreateNetwork(ctx, network.CreateRequest{Name: t.name, CreateOptions: network.CreateOptions{Driver: "overlay"}})
	})
	t.expect(isListed(), "the new network %s is not listed", t.name)
	found := call(t, func(ctx context.Context, c *client.Client) (endpoint.NetworkWithStatus, error) {
		return c.Network(ctx, t.name, endpoint.NetworkParams{})
	})
	t.expect(found.ID == created.ID, "network %s was created with the ID %s, but has the ID %s", t.name, created.ID, found.ID)
	call(t, func(ctx context.Context, c *client.Client) (endpoint.None, error) {
		return endpoint.None{}, c.RemoveNetwork(ctx, created.ID)
	})
	t.expect(!isListed(), "the removed network %s is still listed", t.name)
}

// tryFile takes a secret or a config through its life.
func tryFile(t *trial, step story.Args) {
	kind := api.KindSecret
	if step.Get("kind") == "config" {
		kind = api.KindConfig
	}
	command := string(kind)
	t.feed(command+" create NAME -", "first")
	t.atEnd("service rm NAME")
	t.run("service create --detach --replicas 0 --name NAME --" + command + " NAME " + t.Image("web:1"))
	t.expectRefusal(command+" rm NAME", "in use")
	t.feed(command+" update NAME -", "second")
	showsData := strings.Contains(t.run(command+" inspect NAME"), base64.StdEncoding.EncodeToString([]byte("second")))
	t.expect(showsData == (kind == api.KindConfig), "inspect must show the new data of configs only, but for a %s that is %t", kind, showsData)
	id := strings.TrimSpace(t.run(command + " inspect --format {{.ID}} NAME"))
	t.expectText("the spec of "+t.name, t.run("service inspect --format json NAME"), id)
	t.run("service rm NAME")
	t.expectSoon(10*time.Second, "the removal of the unused old version", func() bool {
		return len(slices.Collect(t.State().Files(kind).By(store.ByVersion, t.name))) == 1
	})
	t.run(command + " rm NAME")
	t.expectListed(command+" ls --format {{.Name}}", false)
}

func tryClientCertificate(t *trial, _ story.Args) {
	t.run("client-cert --name NAME --role view --out " + t.Dir(t.name) + "/client")
	t.expectListed("token ls --quiet", true)
	t.run("token rm NAME")
	t.expectListed("token ls --quiet", false)
}
