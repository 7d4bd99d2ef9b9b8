package coverage

import (
	"context"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func settingActions() []action {
	return []action{
		{"try-cluster-settings", 2, drawClusterSettings, tryClusterSettings},
		{"try-node-label", 1, drawNodeLabel, tryNodeLabel},
		{"try-acme", 1, nil, tryACME},
		{"try-dns-provider", 1, nil, tryDNSProvider},
		{"try-oidc", 1, nil, tryOIDC},
		{"try-floating-ip", 1, nil, tryFloatingIP},
		{"try-reconnect", 1, nil, tryReconnect},
		{"try-default-ipv6", 1, nil, tryDefaultIPv6},
	}
}

// drawClusterSettings draws flags of "swarm update", with values that leave the promises of the other areas as they are.
func drawClusterSettings(d *play.Draft) story.Args {
	all := story.NewArgs(
		"allow-privileged", true, "backup-every", "24h", "http-trusted-proxies", "10.9.0.0/16", "image-gc", "90%", "image-limit", "50MB/s",
		"traefik-labels", true, "volume-homes", true, "ui", "console.test", "logs-keep", "7d", "logs-size", "50MB", "logs-disk", "20%",
	)
	return slices.DeleteFunc(all, func(story.Arg) bool { return d.Chance(0.7) })
}

// tryClusterSettings sets each argument as a flag of "swarm update". That must leave all other settings unchanged.
func tryClusterSettings(t *trial, step story.Args) {
	for _, arg := range step {
		before := t.State().Cluster().Spec.Labels
		t.run("swarm update --" + arg.Key + "=" + arg.Value)
		after, label := t.State().Cluster().Spec.Labels, api.SettingPrefix+strings.Replace(arg.Key, "http-", "http.", 1)
		t.expect(after[label] != "", "--%s has not set the label %s: %v", arg.Key, label, after)
		for other := range before {
			t.expect(after[other] != "" || before[other] == "", "--%s has removed the label %s", arg.Key, other)
		}
	}
}

func drawNodeLabel(d *play.Draft) story.Args {
	return story.NewArgs("host", d.Host(), "label", play.OneOf(d, "relay=true", "metered=false", "stay=false", "remove-after=24h"))
}

// tryNodeLabel sets a label that shoal interprets, first with an invalid value.
func tryNodeLabel(t *trial, step story.Args) {
	h := t.Pick(step.Get("host"))
	if h == nil || h.Node() == nil {
		return
	}
	id := h.Node().ID
	label, value, _ := strings.Cut(api.SettingPrefix+step.Get("label"), "=")
	if _, isSet := h.Node().Spec.Labels[label]; isSet {
		return // The label belongs to another area.
	}
	t.expectRefusal("node update --label-add "+label+"=sometimes "+id, "must be")
	t.atEnd("node update --label-rm " + label + " " + id)
	t.run("node update --label-add " + label + "=" + value + " " + id)
	t.nodes = nodeStates(t.Run)
	t.expectText("the node", t.run("node inspect --pretty "+id), label+"="+value)
}

// tryACME chooses a certificate authority. No story gets as far as an order for a public domain.
func tryACME(t *trial, _ story.Args) {
	root := filepath.Join(t.Dir(t.name), "root.pem")
	certificate := t.run("swarm ca")
	world.Must(os.WriteFile(root, []byte(certificate), 0o644))
	url := "https://" + t.receiver.Host() + "/directory"
	t.run("swarm update --acme-email ops@example.com --acme-url " + url + " --acme-root " + root)
	labels := t.State().Cluster().Spec.Labels
	stored, _ := pem.Decode([]byte(labels["shoal.acme.root"]))
	t.expect(labels["shoal.acme.url"] == url && stored != nil, "the cluster has not stored the certificate authority: %v", labels)
}

// tryOIDC adds an OpenID Connect provider, which must then be offered to users who log in.
func tryOIDC(t *trial, _ story.Args) {
	issuer := "https://" + t.receiver.Host()
	isOffered := func() bool {
		offer := call(t, func(ctx context.Context, c *client.Client) (api.LoginOffer, error) {
			offer, err := c.LoginOffer(ctx)
			if errdefs.IsNotFound(err) {
				return offer, nil // A cluster without providers does not have this endpoint.
			}
			return offer, err
		})
		return slices.ContainsFunc(offer.Issuers, func(i api.LoginIssuer) bool { return i.Issuer == issuer && i.ClientID == "shoal" })
	}
	t.run("swarm update --oidc-issuer " + issuer + " --oidc-client-id shoal --oidc-role group=ops:view")
	t.expectSoon(2*time.Second, "the offer of the provider", isOffered)
	t.run("swarm update --oidc-rm --oidc-issuer " + issuer)
	t.expectSoon(2*time.Second, "the end of the offer", func() bool { return !isOffered() })
}

// tryFloatingIP requires that a floating IP that no node can hold is refused. Simulated hosts have no network interfaces.
func tryFloatingIP(t *trial, _ story.Args) {
	t.expectRefusal("swarm update --address 198.18.0.200/24", "no node can hold")
	all := call(t, func(ctx context.Context, c *client.Client) ([]api.AddressStatus, error) { return c.FloatingIPs(ctx) })
	t.expect(len(all) == 0, "a floating IP that was refused is listed: %+v", all)
}

// tryReconnect gives a worker the address of a manager. That is harmless for a worker that has not lost its managers.
func tryReconnect(t *trial, _ story.Args) {
	if worker := t.Pick("worker"); worker != nil {
		outcome := worker.Run(world.Command{Args: []string{"swarm", "reconnect", t.Manager().Addr.String()}, Timeout: commandTimeout})
		t.expect(outcome.OK(), "%s cannot reconnect to a manager that is running: %s", worker.Name, outcome)
	}
}

// tryDefaultIPv6 requires that a new network follows the cluster's default.
func tryDefaultIPv6(t *trial, _ story.Args) {
	t.atEnd("swarm update --default-ipv6=false")
	t.run("swarm update --default-ipv6=true")
	t.atEnd("network rm NAME")
	t.run("network create --driver overlay NAME")
	t.expectText("the IPv6 setting of "+t.name, t.run("network inspect --format {{.EnableIPv6}} NAME"), "true")
}
