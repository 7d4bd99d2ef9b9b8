package serviceapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestAllowFromOfNetwork checks that an invalid allow-from label on a network is rejected, so that a typo
// does not leave the network unrestricted.
func TestAllowFromOfNetwork(t *testing.T) {
	w := controltest.New(t)
	for label, says := range map[string]string{"none": "", "web;db": "label shoal.allow-from=web;db: must be a list of services and stacks"} {
		_, err := networkapi.Create(t.Context(), w.Control, network.CreateRequest{
			Name: "back", CreateOptions: network.CreateOptions{Driver: "overlay", Labels: map[string]string{api.AllowFromLabel: label}},
		})
		if (err != nil) != (says != "") || !strings.Contains(controltest.ErrorText(err), says) {
			t.Errorf("%s: %q, want %q", label, controltest.ErrorText(err), says)
		}
	}
}

func TestExplainConnection(t *testing.T) {
	w := controltest.New(t)
	for name, label := range map[string]string{"front": "", "back": "none"} {
		req := network.CreateRequest{Name: name, CreateOptions: network.CreateOptions{Driver: "overlay"}}
		if label != "" {
			req.Labels = map[string]string{api.AllowFromLabel: label}
		}
		if _, err := networkapi.Create(t.Context(), w.Control, req); err != nil {
			t.Fatal(err)
		}
	}
	w.Create(controltest.Spec("db", controltest.Allowing("web,api:5432,stack:shop", "front")))
	w.Create(controltest.Spec("web", controltest.Allowing("", "front", "back")))
	w.Create(controltest.Spec("api", controltest.Allowing("", "front", "back")))
	w.Create(controltest.Spec("alone"))
	const label = "label shoal.allow-from=web,api:5432,stack:shop of service db"
	for pair, want := range map[string]string{
		"web db":   "front true []: " + label + " allows web",
		"api db":   "front true [5432/tcp]: " + label + " allows api:5432/tcp",
		"db db":    "front true []: tasks of one service always reach each other",
		"db web":   "front true []: neither the service nor the network has a label shoal.allow-from",
		"alone db": "",
		"api web":  "back false []: label shoal.allow-from=none of network back does not name api, front true []: neither the service nor the network has a label shoal.allow-from",
	} {
		from, to, _ := strings.Cut(pair, " ")
		e, err := serviceapi.ExplainConnection(w.Control, from, to)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, n := range e.Connection.Networks {
			got = append(got, fmt.Sprintf("%s %t %v: %s", n.Network, n.Allowed, n.Ports, n.Why))
		}
		if len(got) == 2 && got[0] > got[1] {
			got[0], got[1] = got[1], got[0]
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s:\n%s, want\n%s", pair, strings.Join(got, ", "), want)
		}
	}
	if _, err := serviceapi.ExplainConnection(w.Control, "nobody", "db"); err == nil {
		t.Error("a service that does not exist may connect")
	}
	limited := w.WithToken(api.TokenRequest{Role: access.View, Stacks: []string{"blog"}})
	if _, err := serviceapi.ExplainConnection(limited, "web", "db"); !errdefs.IsNotFound(err) {
		t.Errorf("services that the caller must not see: %v", err)
	}
	db, err := serviceapi.Get(w.Control, "db", false)
	if err != nil {
		t.Fatal(err)
	}
	if got := serviceapi.Warnings(t.Context(), w.Control, db.ID); len(got) != 1 || got[0] != label+": there is no stack:shop yet" {
		t.Errorf("warnings %q", got)
	}
	// In a dry run, the services of one request can refer to each other, regardless of their order.
	previews, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{Spec: controltest.Spec("cache", controltest.Allowing("later,never"))}, {Spec: controltest.Spec("later")}})
	if err != nil || len(previews) != 2 || len(previews[0].Warnings) != 1 || !strings.HasSuffix(previews[0].Warnings[0], "there is no never yet") || previews[1].Warnings != nil {
		t.Errorf("%+v, %v", previews, err)
	}
}
