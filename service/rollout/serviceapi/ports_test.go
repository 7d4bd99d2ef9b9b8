package serviceapi_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestPortConflicts(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("mesh", controltest.Publish(controltest.Ingress(80, 8080))))
	w.Create(controltest.Spec("host", controltest.Publish(controltest.Host(80, 9090))))
	udp := swarm.PortConfig{Protocol: "udp", TargetPort: 80, PublishedPort: 8080}
	for _, c := range []struct {
		name string
		port swarm.PortConfig
		want string
	}{
		{"a", controltest.Ingress(1, 8080), "port '8080' is already in use by service 'mesh' ("},
		{"b", controltest.Host(1, 8080), "as an ingress port"},
		{"c", controltest.Ingress(1, 9090), "as a host-published port"},
		{"d", controltest.Host(1, 9090), ""},
		{"e", udp, ""},
	} {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec(c.name, controltest.Publish(c.port)), "")
		if c.want != "" {
			controltest.WantError(t, err, errdefs.IsInvalidArgument, c.want)
		} else if err != nil {
			t.Errorf("%+v: %v", c.port, err)
		}
	}
}

// TestHostPortsLead checks that a port published in host mode either can reach the task or is rejected.
func TestHostPortsLead(t *testing.T) {
	w := controltest.New(t)
	w.CreateNetwork(controltest.Overlay("open"))
	w.CreateNetwork(controltest.Overlay("shut", func(r *network.CreateRequest) { r.Internal = true }))
	on := func(names ...string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) {
			for _, n := range names {
				s.TaskTemplate.Networks = append(s.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: n})
			}
		}
	}
	for name, c := range map[string]struct {
		networks []string
		ports    []swarm.PortConfig
		want     string
	}{
		"bridge":           {nil, []swarm.PortConfig{controltest.Host(80, 0)}, ""},
		"overlay":          {[]string{"open"}, []swarm.PortConfig{controltest.Host(80, 7001)}, ""},
		"overlay-any":      {[]string{"open"}, []swarm.PortConfig{controltest.Host(80, 0)}, ""},
		"mesh-any":         {nil, []swarm.PortConfig{controltest.Host(80, 0), controltest.Ingress(81, 7002)}, ""},
		"internal-any":     {[]string{"shut"}, []swarm.PortConfig{controltest.Host(80, 0)}, "port 80/tcp is published in host mode, but all networks of the service are internal"},
		"internal":         {[]string{"shut"}, []swarm.PortConfig{controltest.Host(80, 7003)}, "port 7003/tcp is published in host mode, but all networks of the service are internal"},
		"internal-mesh":    {[]string{"shut"}, []swarm.PortConfig{controltest.Host(80, 7004), controltest.Ingress(81, 7005)}, ""},
		"internal-overlay": {[]string{"shut", "open"}, []swarm.PortConfig{controltest.Host(80, 7006)}, ""},
	} {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec(name, controltest.Publish(c.ports...), on(c.networks...)), "")
		if c.want != "" {
			controltest.WantError(t, err, errdefs.IsInvalidArgument, c.want)
		} else if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAutomaticPortIsKept(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("first", controltest.Publish(controltest.Ingress(80, 30000))))
	s := w.Create(controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 0), controltest.Ingress(81, 0))))
	if p := s.Endpoint.Ports; p[0].PublishedPort != 30001 || p[1].PublishedPort != 30002 {
		t.Fatalf("chosen: %+v", p)
	}
	if s.Spec.EndpointSpec.Ports[0].PublishedPort != 0 {
		t.Fatal("the choice was written into the spec")
	}
	if err := serviceapi.Remove(t.Context(), w.Control, "first"); err != nil {
		t.Fatal(err)
	}
	s = w.Change(s.ID, controltest.Publish(controltest.Ingress(81, 0)))
	if p := s.Endpoint.Ports; len(p) != 1 || p[0].PublishedPort != 30002 {
		t.Fatalf("not kept: %+v", p)
	}
}

func TestPortsHeldByOthersOnNodes(t *testing.T) {
	w := controltest.New(t)
	w.Ports.Taken = map[string]string{"tcp/8080": "nginx (pid 123)", "tcp/8081": "", "tcp/30000": "x"}
	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("a", controltest.Publish(controltest.Ingress(80, 8080))), "")
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "port 8080/tcp is already in use on node n1 by nginx (pid 123)")
	_, err = serviceapi.Create(t.Context(), w.Control, controltest.Spec("a", controltest.Publish(controltest.Ingress(80, 8081))), "")
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "port 8081/tcp is already in use on node n1")
	w.Ports.Taken["udp/4789"] = "another process"
	_, err = serviceapi.Create(t.Context(), w.Control, controltest.Spec("a", controltest.Publish(swarm.PortConfig{Protocol: "udp", TargetPort: 80, PublishedPort: 4789, PublishMode: swarm.PortConfigPublishModeIngress})), "")
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "port 4789/udp is used on every node for the traffic between tasks")
	if s := w.Create(controltest.Spec("auto", controltest.Publish(controltest.Ingress(80, 0)))); s.Endpoint.Ports[0].PublishedPort != 30001 {
		t.Fatalf("chose %+v", s.Endpoint.Ports)
	}
	if _, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("host", controltest.Publish(controltest.Host(80, 8080))), ""); err != nil {
		t.Fatalf("a host port is the node's own business: %v", err)
	}
}

func TestPortsThatAServiceHasAreNotAskedFor(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080))))
	w.Ports.Asked = nil
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
	if len(w.Ports.Asked) != 0 {
		t.Fatalf("asked for %v", w.Ports.Asked)
	}
	w.Change(s.ID, controltest.Publish(controltest.Ingress(80, 8080), controltest.Ingress(81, 8081)))
	if len(w.Ports.Asked) != 1 || len(w.Ports.Asked[0]) != 1 || w.Ports.Asked[0][0].Published != 8081 {
		t.Fatalf("asked for %v", w.Ports.Asked)
	}
}

func TestNodeThatDoesNotAnswerDoesNotBlock(t *testing.T) {
	w := controltest.New(t)
	w.Ports.Err = errors.New("node n2 does not answer")
	w.Create(controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080))))
}

func TestSilentNodeDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := controltest.New(t)
		w.Control.Ports = silentPorts{}
		start := time.Now()
		w.Create(controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080))))
		if took := time.Since(start); took != serviceapi.CheckTimeout {
			t.Errorf("took %s, want %s", took, serviceapi.CheckTimeout)
		}
	})
}

type silentPorts struct{}

func (silentPorts) InUse(ctx context.Context, _ []api.Port) ([]control.NodePortOwner, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestRollbackChecksPorts(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080))))
	s = w.Change(s.ID, controltest.Publish(controltest.Ingress(80, 8081)))
	w.Create(controltest.Spec("other", controltest.Publish(controltest.Ingress(80, 8080))))
	err := serviceapi.Update(t.Context(), w.Control, "web", serviceapi.UpdateRequest{Version: s.Version, Rollback: true})
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "port '8080' is already in use by service 'other'")
}
