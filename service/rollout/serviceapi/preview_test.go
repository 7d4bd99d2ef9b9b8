package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestPreviewRefuses checks that a dry run reports the errors that the real requests would get, and writes nothing.
func TestPreviewRefuses(t *testing.T) {
	w := controltest.New(t)
	web := w.Create(controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080))))
	w.Ports.Taken["tcp/9999"] = "process 1 (sshd)"
	before := w.View().Index
	label := func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.PrivilegedLabel: "true"} }
	wishes := []api.PreviewRequest{
		{Spec: controltest.Spec("other", controltest.Publish(controltest.Ingress(80, 8080)))},
		{Spec: controltest.Spec("first", controltest.Publish(controltest.Ingress(80, 8081)))},
		{Spec: controltest.Spec("second", controltest.Publish(controltest.Ingress(80, 8081)))},
		{Spec: controltest.Spec("mighty", label)},
		{Spec: controltest.Spec("taken", controltest.Publish(controltest.Ingress(80, 9999)))},
		{Spec: controltest.Spec("web")},
		{ID: "web", Spec: controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080), controltest.Ingress(81, 8082)))},
	}
	got, err := serviceapi.Preview(t.Context(), w.Control, wishes)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{
		"port '8080' is already in use by service 'web' (" + web.ID + ")", "", "port '8081' is already in use by service 'first' as an ingress port",
		"shoal.privileged", "sshd", "service web already exists", "",
	} {
		if (want == "") != (got[i].Refused == "") || !strings.Contains(got[i].Refused, want) {
			t.Errorf("%s: %q, want %q", wishes[i].Spec.Name, got[i].Refused, want)
		}
	}
	if now := w.View().Index; now != before || w.View().Services.Len() != 1 {
		t.Errorf("a preview has written: %d, was %d", now, before)
	}
}

// TestPreviewInOrder checks that in a dry run, a later request can use a port or name that an earlier request
// releases.
func TestPreviewInOrder(t *testing.T) {
	w := controltest.New(t)
	old := w.Create(controltest.Spec("old", controltest.Publish(controltest.Ingress(80, 8080))))
	web := w.Create(controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8081))))
	takes := func(name string, port uint32) api.PreviewRequest {
		return api.PreviewRequest{Spec: controltest.Spec(name, controltest.Publish(controltest.Ingress(80, port)))}
	}
	moved := api.PreviewRequest{ID: web.ID, Spec: controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8082)))}
	gone := api.PreviewRequest{ID: old.ID, Remove: true}
	for name, test := range map[string]struct {
		wishes  []api.PreviewRequest
		refused string // The expected error for the last request.
	}{
		"removed":         {[]api.PreviewRequest{gone, takes("new", 8080)}, ""},
		"not removed":     {[]api.PreviewRequest{takes("new", 8080)}, "already in use by service 'old'"},
		"removed after":   {[]api.PreviewRequest{gone, takes("new", 8081)}, "already in use by service 'web'"},
		"its name":        {[]api.PreviewRequest{gone, takes("old", 8080)}, ""},
		"moved":           {[]api.PreviewRequest{moved, takes("new", 8081)}, ""},
		"moved to it":     {[]api.PreviewRequest{moved, takes("new", 8082)}, "already in use by service 'web'"},
		"gone before":     {[]api.PreviewRequest{gone, gone}, "service " + old.ID + " not found"},
		"taken over":      {[]api.PreviewRequest{gone, {ID: web.ID, Spec: controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080)))}, takes("new", 8081)}, ""},
		"taken over once": {[]api.PreviewRequest{gone, takes("new", 8080), takes("more", 8080)}, "already in use by service 'new'"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := serviceapi.Preview(t.Context(), w.Control, test.wishes)
			if err != nil || len(got) != len(test.wishes) {
				t.Fatal(got, err)
			}
			for i, p := range got {
				want := ""
				if i == len(got)-1 {
					want = test.refused
				}
				if (want == "") != (p.Refused == "") || !strings.Contains(p.Refused, want) {
					t.Errorf("wish %d: %q, want %q", i, p.Refused, want)
				}
			}
		})
	}
}

// TestRefusals checks that the objects which a stack needs before its services, such as networks, can be
// validated without being created.
func TestRefusals(t *testing.T) {
	w := controltest.New(t)
	w.CreateNetwork(controltest.Overlay("there", controltest.InSubnet(network.IPAMConfig{Subnet: "10.1.0.0/24"})))
	before := w.View().Index
	got := serviceapi.Refusals(w.Control, api.NewObjects{
		Networks: []network.CreateRequest{
			controltest.Overlay("there"), controltest.Overlay("free"),
			controltest.Overlay("wide", controltest.InSubnet(network.IPAMConfig{Subnet: "10.0.0.0/8"})),
			controltest.Overlay("one", controltest.InSubnet(network.IPAMConfig{Subnet: "10.2.0.0/24"})),
			controltest.Overlay("two", controltest.InSubnet(network.IPAMConfig{Subnet: "10.2.0.0/16"})),
		},
		Secrets: []swarm.SecretSpec{
			{Annotations: swarm.Annotations{Name: "vault"}, Driver: &swarm.Driver{Name: "vault"}},
			{Annotations: swarm.Annotations{Name: "large"}, Data: make([]byte, 500<<10)},
		},
		Configs: []swarm.ConfigSpec{
			{Annotations: swarm.Annotations{Name: "large"}, Data: make([]byte, 500<<10)},
			{Annotations: swarm.Annotations{Name: "a b"}, Data: []byte("x")},
		},
	})
	want := []string{
		`secret vault: secret driver "vault" is not supported`, "secret large: secret data must be", "config a b: invalid name",
		"network there: network with name there already exists", "network wide: subnet 10.0.0.0/8 contains the IP address of node n1", "network two: invalid pool request",
	}
	for i, r := range got {
		if i >= len(want) || !strings.HasPrefix(r.Text, want[i]) {
			t.Errorf("%d: %s", i, r.Text)
		}
	}
	if now := w.View().Index; len(got) != len(want) || now != before {
		t.Errorf("%d are refused of %d; the index is %d, was %d", len(got), len(want), now, before)
	}
}

// TestPreviewWithNewObjects checks that a dry run takes into account the networks and secrets that would be
// created before the services, although these objects have no ID yet.
func TestPreviewWithNewObjects(t *testing.T) {
	w := controltest.New(t)
	inner := controltest.Overlay("st_inner")
	inner.Internal = true
	key := func(file string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) {
			box := s.TaskTemplate.ContainerSpec
			box.Secrets = append(box.Secrets, &swarm.SecretReference{SecretID: "st_key", SecretName: "st_key", File: &swarm.SecretReferenceFileTarget{Name: file}})
		}
	}
	http := controltest.InStack("st", api.HTTPLabel, "a.test")
	wishes := []api.PreviewRequest{
		{Spec: controltest.Spec("st_db", controltest.Joining("st_inner"), key("key")), New: &api.NewObjects{
			Networks: []network.CreateRequest{inner, controltest.Overlay("st_net")}, Secrets: []swarm.SecretSpec{{Annotations: swarm.Annotations{Name: "st_key"}}},
		}},
		{Spec: controltest.Spec("st_sleepy", controltest.Joining("st_net"), controltest.InStack("st", api.AutoscaleLabel, "0-3"))},
		{Spec: controltest.Spec("st_closed", controltest.Joining("st_inner"), controltest.Publish(controltest.Host(80, 8080)))},
		{Spec: controltest.Spec("st_twice", key("key"), key("key"))},
		{Spec: controltest.Spec("st_web", http)},
		{Spec: controltest.Spec("st_api", http)},
		{Spec: controltest.Spec("st_proxy", controltest.Publish(controltest.Ingress(80, 80)))},
		{Spec: controltest.Spec("st_lost", controltest.Joining("st_nowhere"))},
	}
	got, err := serviceapi.Preview(t.Context(), w.Control, wishes)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{
		"", "", "all networks of the service are internal", "secret references 'st_key' and 'st_key' have a conflicting target", "", "st_web", "ports 80 and 443 serve the HTTP routes of this swarm", "network st_nowhere not found",
	} {
		if (want == "") != (got[i].Refused == "") || !strings.Contains(got[i].Refused, want) {
			t.Errorf("%s: %q, want %q", wishes[i].Spec.Name, got[i].Refused, want)
		}
	}
	if v := w.View(); v.Services.Len() > 0 || v.Secrets.Len() > 0 || v.Networks.Len() != 1 {
		t.Error("a preview has written")
	}
}
