package control_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestLimitsToStacks checks that a token limited to one stack cannot bypass that limit.
func TestLimitsToStacks(t *testing.T) {
	w := controltest.New(t)
	if _, err := networkapi.Create(t.Context(), w.Control, network.CreateRequest{Name: "lan", CreateOptions: network.CreateOptions{Driver: "macvlan", Scope: "swarm"}}); err != nil {
		t.Fatal(err)
	}
	private, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("blog_web", controltest.InStack("blog"), controltest.Image("private.example.com/web")), "e30=")
	if err != nil {
		t.Fatal(err)
	}
	w.Create(controltest.Spec("shop_b_db", controltest.InStack("shop_b")))
	w.Create(controltest.Spec("blog_site", controltest.InStack("blog", api.HTTPLabel, api.HTTPTraefik, "traefik.http.routers.blog.rule", "Host(`blog.example.com`)")))
	shop := w.LimitedTo("shop")

	volume := func(name string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: name, Target: "/data"}}
		}
	}
	for name, s := range map[string]struct {
		spec    swarm.ServiceSpec
		refused string
	}{
		"the new version of another stack's service": {controltest.Spec("a", controltest.InStack("shop", api.CanaryOfLabel, "blog_web", api.CanaryLabel, "10%")), "may not update service blog_web of stack blog"},
		"of one that is still to come":               {controltest.Spec("b", controltest.InStack("shop", api.CanaryOfLabel, "blog_api", api.CanaryLabel, "10%")), "a canary of service blog_api, which does not exist yet"},
		"of one's own that is still to come":         {controltest.Spec("c", controltest.InStack("shop", api.CanaryOfLabel, "shop_api", api.CanaryLabel, "10%")), ""},
		"a network of the nodes":                     {controltest.Spec("d", controltest.InStack("shop"), controltest.Allowing("", "lan")), "with network lan: an administrator can allow it with --allow host-network"},
		"one's own volume":                           {controltest.Spec("e", controltest.InStack("shop"), volume("shop_data")), ""},
		"another stack's volume":                     {controltest.Spec("f", controltest.InStack("shop"), volume("shop_b_data")), "--allow volume:shop_b_data"},
		"that of a stack without services":           {controltest.Spec("k", controltest.InStack("shop"), volume("shop_old_data")), "--allow volume:shop_old_data"},
		"one's own from a stack file": {controltest.Spec("l", controltest.InStack("shop"), volume("shop_old_data"), func(s *swarm.ServiceSpec) {
			// The node verifies the volume's stack label.
			s.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions = &mount.VolumeOptions{Labels: map[string]string{api.StackLabel: "shop"}}
		}), ""},
		"another stack's from a stack file": {controltest.Spec("m", controltest.InStack("shop"), volume("shop_b_data"), func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions = &mount.VolumeOptions{Labels: map[string]string{api.StackLabel: "shop"}}
		}), "--allow volume:shop_b_data"},
		"capabilities by a label of swarm-cronjob":   {controltest.Spec("n", controltest.InStack("shop", "swarm.cronjob.enable", "true", "swarm.cronjob.schedule", "* * * * *", "swarm.cronjob.capabilities", "ALL")), "with cap-add ALL: an administrator can allow it with --allow capability:ALL"},
		"a certificate that others may create later": {controltest.Spec("p", controltest.InStack("shop", api.HTTPLabel, "shop.example.com", api.HTTPLabel+".tls", "secret:blog_tls")), "--allow secret:blog_tls"},
		"a socket of the node by a log driver": {controltest.Spec("o", controltest.InStack("shop"), func(s *swarm.ServiceSpec) {
			s.TaskTemplate.LogDriver = &swarm.Driver{Name: "syslog", Options: map[string]string{"syslog-address": "unixgram:///run/x"}}
		}), "--allow log-driver:syslog"},
		"the port of others' HTTP routes":       {controltest.Spec("h", controltest.InStack("shop"), controltest.Publish(controltest.Ingress(443, 443))), "publish port 443, which would stop the built-in reverse proxy from serving the routes of service blog_site"},
		"the same by a Traefik":                 {controltest.Spec("i", controltest.InStack("shop"), controltest.Image("x/traefik")), "which would stop the built-in reverse proxy from serving the routes of service blog_site"},
		"another stack's authentication server": {controltest.Spec("j", controltest.InStack("shop", api.HTTPLabel, "shop.example.com", api.HTTPLabel+".forward-auth", "http://blog_site/secret")), "--allow auth-server:blog_site"},
		"a volume by a placeholder":             {controltest.Spec("g", controltest.InStack("shop"), volume(`shop_{{index .Service.Labels "x"}}`)), "--allow volume:"},
	} {
		if labels := s.spec.Labels; labels[api.StackLabel] == "" {
			labels[api.StackLabel] = "shop" // The helper "allowing" replaces all labels, so restore the stack label.
		}
		switch _, err := serviceapi.Create(t.Context(), shop, s.spec, ""); {
		case s.refused == "" && err != nil, s.refused != "" && (!errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), s.refused)):
			t.Errorf("%s: %v, want %q", name, err, s.refused)
		}
	}

	for subnet, refused := range map[string]string{"": "", "10.77.0.0/24": "", "192.168.77.0/24": "with subnet 192.168.77.0/24, which is outside the swarm's address pools (10.0.0.0/8): omit the subnet, or ask an administrator to allow it with --allow subnet:192.168.77.0/24", "9.9.9.0/24": "because subnet 9.9.9.0/24 contains public IP addresses"} {
		req := network.CreateRequest{Name: "n" + strings.NewReplacer(".", "-", "/", "-").Replace(subnet), CreateOptions: network.CreateOptions{Driver: "overlay", Labels: map[string]string{api.StackLabel: "shop"}}}
		if subnet != "" {
			req.IPAM = &network.IPAM{Config: []network.IPAMConfig{{Subnet: subnet}}}
		}
		if _, err := networkapi.Create(t.Context(), shop, req); (err == nil) != (refused == "") || !strings.Contains(controltest.ErrorText(err), refused) {
			t.Errorf("network with subnet %q: %v", subnet, err)
		}
		req.Name += "-2"
		if got := serviceapi.Refusals(shop, api.NewObjects{Networks: []network.CreateRequest{req}}); subnet != "10.77.0.0/24" && (len(got) == 0) != (refused == "") {
			t.Errorf("a plan with subnet %q: %v", subnet, got)
		}
	}

	apart := network.CreateRequest{Name: "apart", CreateOptions: network.CreateOptions{
		Driver: "overlay", Labels: map[string]string{api.StackLabel: "shop"}, IPAM: &network.IPAM{Config: []network.IPAMConfig{{Subnet: "192.168.78.0/24"}}},
	}}
	_, err = networkapi.Create(t.Context(), w.LimitedTo("shop", "subnet:192.168.80.0/20"), apart)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "--allow subnet:192.168.78.0/24")
	if _, err := networkapi.Create(t.Context(), w.LimitedTo("shop", "subnet:192.168.64.0/20"), apart); err != nil {
		t.Errorf("an allowed subnet: %v", err)
	}
	apart.Name, apart.IPAM.Config[0].Subnet = "apart-2", "192.168.79.0/24"
	if _, err := networkapi.Create(t.Context(), w.WithToken(api.TokenRequest{Role: access.Deploy}), apart); err != nil {
		t.Errorf("a subnet of a role that is not limited to stacks: %v", err)
	}

	if _, err := serviceapi.ExplainConnection(shop, "blog_web", "shop_b_db"); !errdefs.IsNotFound(err) {
		t.Errorf("connections of others are explained: %v", err)
	}
	previews, err := serviceapi.Preview(t.Context(), shop, []api.PreviewRequest{{ID: private, Remove: true}})
	if err != nil || !strings.Contains(previews[0].Refused, "not found") {
		t.Errorf("the removal of another stack's service: %+v, %v", previews, err)
	}

	// A service's registry credentials must only be sent to the registry that they were given for.
	web, evil := w.Service(private), controltest.Spec("blog_web", controltest.Image("registry.example.net/web"))
	if got := admission.LoginsFor(w.View(), web, &evil, "")("registry.example.net/web"); len(got) > 0 {
		t.Errorf("another registry gets the credentials %s", got)
	}
	if got := admission.LoginsFor(w.View(), web, &web.Spec, "")("private.example.com/web"); len(got) != 1 {
		t.Errorf("its own registry gets %s", got)
	}
}

// TestNamesOfAllowedClients checks that a user cannot gain network access to another stack by creating a
// service with a name on that stack's allow-from list.
func TestNamesOfAllowedClients(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("blog_db", controltest.InStack("blog", api.AllowFromLabel, "web,shop_web,stack:shop,exporter:9000")))
	w.Create(controltest.Spec("shop_db", controltest.InStack("shop", api.AllowFromLabel, "worker")))
	if _, err := networkapi.Create(t.Context(), w.Control, network.CreateRequest{Name: "back", CreateOptions: network.CreateOptions{
		Driver: "overlay", Labels: map[string]string{api.StackLabel: "blog", api.AllowFromLabel: "batch"},
	}}); err != nil {
		t.Fatal(err)
	}
	shop := w.LimitedTo("shop")
	for name, refused := range map[string]bool{
		"web": true, "exporter": true, "batch": true, // names that other stacks allow to connect
		// names that belong to or are allowed by the caller's own stack, and an unused name
		"shop_web": false, "worker": false, "cron": false,
	} {
		_, err := serviceapi.Create(t.Context(), shop, controltest.Spec(name, controltest.InStack("shop")), "")
		if want := "may not create service " + name + ": services of other stacks allow connections from a service with this name"; refused != (err != nil) || refused && !strings.Contains(err.Error(), want) {
			t.Errorf("service %s: %v", name, err)
		}
	}
	if _, err := serviceapi.Create(t.Context(), w.WithToken(api.TokenRequest{Role: access.Deploy}), controltest.Spec("web", controltest.InStack("shop")), ""); err != nil {
		t.Errorf("a role that is not limited to stacks: %v", err)
	}
}

// TestCanaryBelongsToStack checks that a canary belongs to the stack of its stable service, although the
// canary has no stack label.
func TestCanaryBelongsToStack(t *testing.T) {
	w, _ := controltest.NewPolicyWorld(t)
	w.Create(controltest.Spec("shop_web", controltest.InStack("shop")))
	shop, blog := w.LimitedTo("shop"), w.LimitedTo("blog")
	canary := controltest.Spec("shop_web-canary", func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.CanaryOfLabel: "shop_web", api.CanaryLabel: "10%"}
	})
	_, err := serviceapi.Create(t.Context(), blog, canary, "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "may not create service shop_web-canary of stack shop")

	w.Policy("ours", api.PolicySpec{Registries: []string{"ghcr.io"}, Stacks: []string{"shop"}})
	_, err = serviceapi.Create(t.Context(), shop, canary, "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "policy ours refuses")
	if err := admission.RemovePolicy(t.Context(), w.Control, "ours"); err != nil {
		t.Fatal(err)
	}
	if _, err = serviceapi.Create(t.Context(), shop, canary, ""); err != nil {
		t.Fatal(err)
	}
	if _, err := serviceapi.Get(blog, "shop_web-canary", false); !errdefs.IsNotFound(err) {
		t.Errorf("blog sees it: %v", err)
	}
	if err := serviceapi.Remove(t.Context(), shop, "shop_web"); err != nil {
		t.Error(err)
	}
}

func TestPrivilegedExec(t *testing.T) {
	w := controltest.New(t)
	setClusterLabel(w, control.AllowPrivileged, "true")
	task := &api.Task{ServiceID: w.Create(controltest.Spec("web", controltest.InStack("shop"))).ID}
	if err := serviceapi.AllowPrivilegedExec(w.Control, task); err != nil {
		t.Error(err)
	}
	role := api.Role{Name: "ops", Rules: []api.Rule{{Verbs: []string{"read", "exec"}, Kinds: []string{"service"}}}}
	if err := clusterapi.SetRole(t.Context(), w.Control, role); err != nil {
		t.Fatal(err)
	}
	err := serviceapi.AllowPrivilegedExec(w.WithToken(api.TokenRequest{Role: "ops"}), task)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "may not use exec --privileged: an administrator can allow it with --allow privileged")
	if err := serviceapi.AllowPrivilegedExec(w.WithToken(api.TokenRequest{Role: "ops", Allow: []string{"privileged"}}), task); err != nil {
		t.Error(err)
	}
}

// TestReadersSeeNoPassword checks that read-only users cannot see the password in the URL to which the audit
// log is forwarded.
func TestReadersSeeNoPassword(t *testing.T) {
	w := controltest.New(t)
	setClusterLabel(w, audit.LabelTo, "https://shoal:geheim@logs.example.com/in?key=geheim")
	for role, want := range map[string]string{access.View: "https://logs.example.com", access.Admin: "https://shoal:geheim@logs.example.com/in?key=geheim"} {
		cl, err := clusterapi.Swarm(w.WithToken(api.TokenRequest{Role: role}))
		if got := cl.Spec.Labels[audit.LabelTo]; err != nil || got != want {
			t.Errorf("%s: %s, %v", role, got, err)
		}
	}
}

func setClusterLabel(w *controltest.World, label, value string) {
	w.T.Helper()
	cl := api.Clone(w.View().Cluster())
	cl.Spec.Labels = map[string]string{label: value}
	w.Put(cl)
}

// TestLabelsChooseNoMounts checks that a user limited to a stack may set labels on a service that an
// administrator created, except for labels that templates in the service's mounts refer to.
func TestLabelsChooseNoMounts(t *testing.T) {
	w := controltest.New(t)
	shop := w.LimitedTo("shop")
	for i, m := range []mount.Mount{
		{Type: mount.TypeBind, Source: `/srv/{{index .Service.Labels "tenant"}}`, Target: "/data"},
		{Type: mount.TypeVolume, Source: "shop_data", Target: "/data", VolumeOptions: &mount.VolumeOptions{DriverConfig: &mount.Driver{
			Name: "local", Options: map[string]string{"type": "none", "o": "bind", "device": `/srv/{{index .Service.Labels "tenant"}}`},
		}}},
	} {
		s := w.Create(controltest.Spec("shop_"+string(rune('a'+i)), controltest.InStack("shop", "tenant", "a"), func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{m}
		}))
		err := w.ChangeAs(shop, s.ID, func(s *swarm.ServiceSpec) { s.Labels["tenant"] = "../etc" })
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "may not run service "+s.Spec.Name)
		for _, change := range []func(*swarm.ServiceSpec){
			func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ },
			func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) },
		} {
			if err := w.ChangeAs(shop, s.ID, change); err != nil {
				t.Error(err)
			}
		}
	}
}
