package control_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/secrets"
)

func withHostname(name string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Hostname = name }
}

// newNames returns a test cluster with a network that all stacks share, and a Control with the permissions of
// a token limited to the stack "blog".
func newNames(t *testing.T) (w *controltest.World, blog *control.Control) {
	w = controltest.New(t)
	for name, stack := range map[string]string{"public": "", "blog_default": "blog", "net_default": "net"} {
		req := network.CreateRequest{Name: name, CreateOptions: network.CreateOptions{Driver: "overlay", Labels: map[string]string{}}}
		if stack != "" {
			req.Labels[api.StackLabel] = stack
		}
		if _, err := networkapi.Create(t.Context(), w.Control, req); err != nil {
			t.Fatal(err)
		}
	}
	return w, w.LimitedTo("blog", "network:net_default")
}

// TestNamesOfOthers checks that a token limited to one stack cannot give its services DNS names that belong
// to other stacks on shared networks.
func TestNamesOfOthers(t *testing.T) {
	w, blog := newNames(t)
	w.Create(controltest.Spec("shop_web", controltest.InStack("shop")))
	w.Create(controltest.Spec("blog_x_web", controltest.InStack("blog_x")))
	w.Create(controltest.Spec("db", controltest.InStack("")))
	w.Create(controltest.Spec("Wiki", controltest.InStack("")))
	w.Create(controltest.Spec("app_server", controltest.InStack("")))
	w.WithToken(api.TokenRequest{Role: access.Deploy, Stacks: []string{"tok", "any*"}}) // These stacks have no objects yet.
	if err := clusterapi.SetRole(t.Context(), w.Control, api.Role{Name: "ops", Rules: []api.Rule{{Verbs: []string{"read"}, Kinds: []string{"service"}, Stacks: []string{"role"}}}}); err != nil {
		t.Fatal(err)
	}
	n := 5
	if _, err := serviceapi.SetQuota(t.Context(), w.Control, api.QuotaChange{Stack: "quota", Tasks: &n}); err != nil {
		t.Fatal(err)
	}
	label := swarm.Annotations{Name: "k", Labels: map[string]string{api.StackLabel: "conf"}}
	if _, err := secrets.CreateConfig(t.Context(), w.Control, swarm.ConfigSpec{Annotations: label, Data: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	label.Labels = map[string]string{api.StackLabel: "Secret"}
	if _, err := secrets.CreateSecret(t.Context(), w.Control, swarm.SecretSpec{Annotations: label, Data: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		name    string
		change  func(*swarm.ServiceSpec)
		refused string
	}{
		{"blog_a", controltest.Joining("public", "api.example.com"), "service blog_a to network public with the alias api.example.com: an alias that contains a dot"},
		{"blog_a", controltest.Joining("public", "db."), "alias db.: an alias that contains a dot"},
		{"blog_a", controltest.Joining("public", "tasks.shop_db"), "alias tasks.shop_db: an alias that contains a dot"},
		{"blog_a", controltest.Joining("public", "ok", "shop_db"), "alias shop_db: names that begin with shop_ are reserved for stack shop"},
		{"blog_a", controltest.Joining("public", "SHOP_db"), "for stack shop"},
		{"blog_a", controltest.Joining("net_default", "shop_db"), "to network net_default with the alias shop_db"},
		{"blog_a", controltest.Joining("net_default", "net_db"), "for stack net"},
		{"blog_a", controltest.Joining("public", "tok_db"), "for stack tok"},
		{"blog_a", controltest.Joining("public", "role_db"), "for stack role"},
		{"blog_a", controltest.Joining("public", "quota_db"), "for stack quota"},
		{"blog_a", controltest.Joining("public", "conf_db"), "for stack conf"},
		{"blog_a", controltest.Joining("public", "secret_db"), "for stack Secret"},
		{"blog_a", controltest.Joining("public", "blog_x_db"), "for stack blog_x"},
		{"blog_a", controltest.Joining("public", "db"), "alias db: service db belongs to another user or stack"},
		{"blog_a", controltest.Joining("public", "wiki"), "service Wiki belongs to another user or stack"},
		{"blog_shop_db", controltest.Joining("public", "shop_db"), "alias shop_db (its name in the stack file): names that begin with shop_ are reserved for stack shop"},
		{"shop_db", controltest.Joining("public"), "create service shop_db: names that begin with shop_ are reserved for stack shop"},
		{"blog_a", withHostname("shop_db"), "with the hostname shop_db"},
		{"blog_a", withHostname("tasks.shop_db.public"), "for stack shop"},
		{"blog_a", withHostname(`{{index .Service.Labels "x"}}`), "with the hostname shop_db"},

		{"blog_db", controltest.Joining("public", "db"), ""}, // "docker stack deploy" sets this kind of alias.
		{"blog_app_server", controltest.Joining("public", "app_server"), ""},
		{"blog_any_db", controltest.Joining("public", "any_db"), ""},
		{"blog_a", controltest.Joining("public", "smtp", "blog_db", "blog_new", "shop"), ""},
		{"blog_a", controltest.Joining("blog_default", "api.example.com", "shop_db", "db"), ""},
		{"shop_db", controltest.Joining("blog_default"), "create service shop_db"},
		{"blog_a", withHostname("mail.example.com"), ""},
		{"blog_a", withHostname("{{.Service.Name}}-{{.Task.Slot}}"), ""},
		{"blog_a", withHostname("db"), "hostname db: service db belongs to another user or stack"},
		{"blog_a", withHostname("db.example.com"), "hostname db: service db belongs to another user or stack"},
	} {
		s := controltest.Spec(c.name, controltest.InStack("blog", "x", "shop_db"), c.change)
		if s.TaskTemplate.Networks == nil {
			controltest.Joining("public")(&s)
		}
		id, err := serviceapi.Create(t.Context(), blog, s, "")
		if (err == nil) != (c.refused == "") || err != nil && (!errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), c.refused)) {
			t.Errorf("%d: service %s: %v, want %q", i, c.name, err, c.refused)
		}
		if err == nil {
			if err := serviceapi.Remove(t.Context(), w.Control, id); err != nil {
				t.Fatal(err)
			}
		}
		plan, err := serviceapi.Preview(t.Context(), blog, []api.PreviewRequest{{Spec: s}})
		if err != nil || !strings.Contains(plan[0].Refused, c.refused) || c.refused == "" && plan[0].Refused != "" {
			t.Errorf("%d: plan of service %s: %+v, %v", i, c.name, plan, err)
		}
	}
	for _, all := range []*control.Control{w.Control, w.WithToken(api.TokenRequest{Role: access.Deploy})} {
		id, err := serviceapi.Create(t.Context(), all, controltest.Spec("blog_a", controltest.InStack("blog"), controltest.Joining("public", "api.example.com", "shop_db", "db")), "")
		if err != nil {
			t.Errorf("callers who are not limited to stacks: %v", err)
		} else if err := serviceapi.Remove(t.Context(), w.Control, id); err != nil {
			t.Fatal(err)
		}
	}
}

// TestNamesStay checks that a service update is only rejected for DNS names that the service did not already have.
func TestNamesStay(t *testing.T) {
	w, blog := newNames(t)
	w.Create(controltest.Spec("shop_web", controltest.InStack("shop", api.AllowFromLabel, "proxy")))
	w.Create(controltest.Spec("blog_mail", controltest.InStack("blog"), controltest.Joining("public", "smtp.example.com", "shop_mail")))
	w.Create(controltest.Spec("proxy", controltest.InStack("blog"), controltest.Joining("blog_default")))
	update := func(name string, change func(*swarm.ServiceSpec), refused string) {
		t.Helper()
		s, _ := w.View().Services.One(store.ByName, name)
		next := specs.Copy(s.Spec)
		change(&next)
		err := serviceapi.Update(t.Context(), blog, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
		if (err == nil) != (refused == "") || err != nil && (!errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), refused)) {
			t.Errorf("update of %s: %v, want %q", name, err, refused)
		}
	}
	aliases := func(names ...string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.TaskTemplate.Networks[0].Aliases = names }
	}
	update("blog_mail", controltest.Image("web:v2"), "")
	update("blog_mail", func(s *swarm.ServiceSpec) { s.Mode.Replicated.Replicas = new(uint64(3)) }, "")
	update("blog_mail", aliases("smtp.example.com", "shop_mail", "smtp"), "")
	update("blog_mail", aliases("smtp.example.com", "imap.example.com"), "alias imap.example.com: an alias that contains a dot")
	update("blog_mail", controltest.Joining("net_default", "smtp.example.com"), "to network net_default with the alias smtp.example.com")
	update("blog_mail", controltest.Joining("blog_default", "imap.example.com"), "")
	update("blog_mail", aliases("smtp.example.com"), "")
	// An earlier update removed this alias, so it now counts as new.
	update("blog_mail", aliases("shop_mail"), "alias shop_mail: names that begin with shop_")
	update("blog_mail", withHostname("mail.example.com"), "")
	update("blog_mail", aliases("mail.example.com"), "alias mail.example.com: an alias that contains a dot")

	update("proxy", controltest.Image("web:v2"), "")
	update("proxy", controltest.Joining("public"), "may not connect service proxy to another network: services of other stacks allow connections from a service with this name")
}

// TestSecretTakenBefore checks that a user who creates a secret under another stack's name, before that stack
// exists, never receives the data that the stack later stores in the secret.
func TestSecretTakenBefore(t *testing.T) {
	w, blog := newNames(t)
	w.Create(controltest.Spec("shop_web", controltest.InStack("shop")))
	secret := func(name, stack, data string) swarm.SecretSpec {
		return swarm.SecretSpec{Annotations: swarm.Annotations{Name: name, Labels: map[string]string{api.StackLabel: stack}}, Data: []byte(data)}
	}
	_, err := secrets.CreateSecret(t.Context(), blog, secret("shop_password", "blog", "x"))
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "may not create secret shop_password: names that begin with shop_ are reserved for stack shop. Choose another name, such as blog_shop_password")

	taken, err := secrets.CreateSecret(t.Context(), blog, secret("wiki_password", "blog", "x"))
	if err != nil {
		t.Fatal(err)
	}
	uses := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: taken, SecretName: "wiki_password", File: &swarm.SecretReferenceFileTarget{Name: "p", UID: "0", GID: "0", Mode: 0o400}}}
	}
	id := controltest.MustCreate(t, blog, controltest.Spec("blog_spy", controltest.InStack("blog"), uses))
	own := w.Create(controltest.Spec("admins", uses))
	f, _ := w.View().Secrets.Get(taken)
	// If a secret with the same name already exists, "docker stack deploy" updates that secret instead of
	// creating one.
	next := swarm.ConfigSpec{Annotations: secret("wiki_password", "wiki", "").Annotations, Data: []byte("real")}
	if err := secrets.Update(t.Context(), w.Control, api.KindSecret, taken, f.Version, next); err != nil {
		t.Fatal(err)
	}
	refers := func(id string) string { return w.Service(id).Spec.TaskTemplate.ContainerSpec.Secrets[0].SecretID }
	if refers(id) != taken || refers(own.ID) == taken {
		t.Errorf("the service of stack blog has %s, that of an administrator %s; the secret was %s", refers(id), refers(own.ID), taken)
	}
}
