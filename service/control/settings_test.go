package control_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func TestClusterLabels(t *testing.T) {
	for label, says := range map[string]string{
		"team=a":                       "",
		"shoal.allow-privileged=true":  "",
		"shoal.backup-every=24h":       "",
		"shoal.backup-every=daily":     "must be a duration such as 24h",
		"shoal.allow-privileged=false": "",
		"shoal.allow-privileged=maybe": "must be true or false",
		"shoal.allow-everything=true":  "no such swarm setting",

		"shoal.http.trusted-proxies=192.0.2.7, 10.0.0.0/8": "",
		"shoal.http.trusted-proxies=balancer":              `"balancer" is not an IP address or subnet`,
	} {
		name, value, _ := strings.Cut(label, "=")
		err := control.ValidateClusterLabels(map[string]string{name: value})
		if got := controltest.ErrorText(err); says == "" && err != nil || !strings.Contains(got, says) {
			t.Errorf("%s: %q, want %q", label, got, says)
		}
	}
}

// TestPrivilegedPolicy checks that settings that give a container host privileges are rejected until an
// administrator allows them. Services that already have such settings keep them.
func TestPrivilegedPolicy(t *testing.T) {
	c := controltest.New(t)
	labelled := func(label, value string) swarm.ServiceSpec {
		s := controltest.Spec("web")
		s.Labels = map[string]string{label: value}
		return s
	}
	wanted := map[string]string{api.PrivilegedLabel: "true", api.DevicesLabel: "/dev/fuse", api.GPUsLabel: "all"}
	for label, value := range wanted {
		_, err := serviceapi.Create(t.Context(), c.Control, labelled(label, value), "")
		if got := controltest.ErrorText(err); !strings.Contains(got, "label "+label+" is not allowed in this swarm") || !strings.Contains(got, "shoal swarm update --allow-privileged") {
			t.Errorf("%s=%s: %q", label, value, got)
		}
	}
	allow := func(yes string) {
		t.Helper()
		cl, err := clusterapi.Swarm(c.Control)
		if err != nil {
			t.Fatal(err)
		}
		cl.Spec.Labels = map[string]string{control.AllowPrivileged: yes}
		if err := clusterapi.Update(t.Context(), c.Control, cl.Version.Index, cl.Spec, swarm.UpdateFlags{}); err != nil {
			t.Fatal(err)
		}
	}
	allow("true")
	id, err := serviceapi.Create(t.Context(), c.Control, labelled(api.PrivilegedLabel, "true"), "")
	if err != nil {
		t.Fatal(err)
	}
	before, _ := serviceapi.Get(c.Control, id, false)
	allow("false")
	s := specs.Copy(before.Spec)
	s.Mode.Replicated.Replicas = new(uint64(0))
	if err := serviceapi.Update(t.Context(), c.Control, id, serviceapi.UpdateRequest{Version: before.Version.Index, Spec: s}); err != nil {
		t.Errorf("a stricter policy stands in the way of scaling down: %v", err)
	}
	now, _ := serviceapi.Get(c.Control, id, false)
	s.Labels = map[string]string{api.PrivilegedLabel: "true", api.DevicesLabel: "/dev/fuse"}
	if err := serviceapi.Update(t.Context(), c.Control, id, serviceapi.UpdateRequest{Version: now.Version.Index, Spec: s}); err == nil {
		t.Error("a device was added against the policy")
	}
}
