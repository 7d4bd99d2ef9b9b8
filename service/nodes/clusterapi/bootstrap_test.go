package clusterapi_test

import (
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func TestBootstrapDefaults(t *testing.T) {
	f, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{ClusterID: "c", NodeID: "n", IngressID: "i", Addr: "10.1.1.1"})
	if err != nil {
		t.Fatal(err)
	}
	s := f.Cluster.Spec
	if s.Name != "default" || *s.Orchestration.TaskHistoryRetentionLimit != 5 || s.Raft.SnapshotInterval != 10000 ||
		s.Raft.LogEntriesForSlowFollowers != 500 || s.Raft.ElectionTick != 10 || s.Raft.HeartbeatTick != 1 ||
		s.Dispatcher.HeartbeatPeriod != 5*time.Second || s.CAConfig.NodeCertExpiry != 90*24*time.Hour {
		t.Errorf("spec: %+v", s)
	}
	if c := f.Cluster; c.SubnetSize != 24 || len(c.DefaultAddrPool) != 1 || c.DefaultAddrPool[0] != "10.0.0.0/8" || c.DataPathPort != 4789 {
		t.Errorf("cluster: %+v", c)
	}
	if got := f.Cluster.ImageGC(); got != 85 {
		t.Errorf("unused images are removed above %d %%, want 85", got)
	}
	n := f.Ingress
	if n.Spec.Name != "ingress" || !n.Spec.Ingress || n.Spec.Attachable || n.VNI != 4096 || len(n.Subnets) != 1 ||
		n.Subnets[0].Prefix.String() != "10.56.0.0/24" || n.Subnets[0].Gateway.String() != "10.56.0.1" {
		t.Errorf("ingress: %+v", n)
	}
	if f.Node.Spec.Availability != swarm.NodeAvailabilityActive || f.Node.Role != swarm.NodeRoleManager || f.Node.Status.Addr != "10.1.1.1" {
		t.Errorf("node: %+v", f.Node)
	}
}

func TestBootstrapRequest(t *testing.T) {
	var merged swarm.InitRequest
	merged.Spec.Dispatcher.HeartbeatPeriod = time.Second
	merged.Availability = swarm.NodeAvailabilityDrain
	merged.DefaultAddrPool, merged.SubnetSize = []string{"172.20.5.0/16", "172.30.0.0/16"}, 26
	f, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{Request: merged})
	if err != nil {
		t.Fatal(err)
	}
	if s := f.Cluster.Spec; s.Dispatcher.HeartbeatPeriod != time.Second || s.Raft.ElectionTick != 10 {
		t.Errorf("not merged: %+v", s)
	}
	if f.Ingress.Subnets[0].Prefix.String() != "172.20.0.0/26" || f.Cluster.DefaultAddrPool[0] != "172.20.0.0/16" {
		t.Errorf("pools: %v %v", f.Ingress.Subnets, f.Cluster.DefaultAddrPool)
	}
	if f.Node.Spec.Availability != swarm.NodeAvailabilityDrain {
		t.Errorf("availability: %s", f.Node.Spec.Availability)
	}

	for cidr, begins := range map[string]string{"": "fd", "fd00:1:2::/48": "fd00:1:2::/96", "2001:db8:9::/64": "2001:db8:9::/96"} {
		var req swarm.InitRequest
		if cidr != "" {
			req.DefaultAddrPool = []string{cidr}
		}
		f, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{Request: req, IPv6: true})
		if err != nil {
			t.Fatal(err)
		}
		if f.Cluster.IPv6Pool.IsValid() || f.Ingress.Spec.IPv6Enabled {
			t.Errorf("pool %q: a manager of this or the last release would give networks IPv6 by default", cidr)
		}
		pool := f.Cluster.OptionalIPv6Pool
		if got := pool.String(); !strings.HasPrefix(got, begins) || f.Ingress.IPv6 != pool || f.Ingress.Subnets[0].Prefix.String() != "10.56.0.0/24" {
			t.Errorf("pool %q: %s, %+v", cidr, got, f.Ingress)
		}
	}

	for _, c := range []struct {
		name   string
		change func(*swarm.InitRequest)
		kind   func(error) bool
		want   string
	}{
		{"name", func(r *swarm.InitRequest) { r.Spec.Name = "other" }, errdefs.IsInvalidArgument, `swarm spec must be named "default"`},
		{"pool", func(r *swarm.InitRequest) { r.DefaultAddrPool = []string{"10.0.0.0"} }, errdefs.IsInvalidArgument, "invalid CIDR address: 10.0.0.0"},
		{"IPv6 pool", func(r *swarm.InitRequest) { r.DefaultAddrPool = []string{"fd00::/8"} }, errdefs.IsInvalidArgument, "the kernel of this host does not support IPv6"},
		{"overlapping pools", func(r *swarm.InitRequest) { r.DefaultAddrPool = []string{"10.0.0.0/8", "10.1.0.0/16"} }, errdefs.IsInvalidArgument, "overlap"},
		{"small pool", func(r *swarm.InitRequest) { r.DefaultAddrPool = []string{"10.0.0.0/25"} }, errdefs.IsInvalidArgument, "smaller than a subnet"},
		{"subnet size", func(r *swarm.InitRequest) { r.SubnetSize = 31 }, errdefs.IsInvalidArgument, "invalid subnet size 31"},
		{"data path port", func(r *swarm.InitRequest) { r.DataPathPort = 80 }, errdefs.IsInvalidArgument, "data path port 80"},
		{"availability", func(r *swarm.InitRequest) { r.Availability = "off" }, errdefs.IsInvalidArgument, `invalid Availability: "off"`},
		{"certificates", func(r *swarm.InitRequest) { r.Spec.CAConfig.NodeCertExpiry = time.Minute }, errdefs.IsInvalidArgument, "minimum certificate expiry time is: 1h0m0s: --cert-expiry 1m0s is shorter"},
		{"external CA", func(r *swarm.InitRequest) { r.Spec.CAConfig.ExternalCAs = []*swarm.ExternalCA{nil} }, errdefs.IsNotImplemented, "external certificate authorities"},
		{"log driver", func(r *swarm.InitRequest) { r.Spec.TaskDefaults.LogDriver = &swarm.Driver{Name: "a b"} }, errdefs.IsInvalidArgument, "default log driver"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var req swarm.InitRequest
			c.change(&req)
			_, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{Request: req})
			controltest.WantError(t, err, c.kind, c.want)
		})
	}
}

// TestMergeCluster checks that "swarm init --force-new-cluster" changes only the settings that the request specifies.
func TestMergeCluster(t *testing.T) {
	w := controltest.New(t)
	before := w.View().Cluster()
	if err := clusterapi.Merge(t.Context(), w.Control, swarm.InitRequest{ForceNewCluster: true}); err != nil {
		t.Fatal(err)
	}
	if now := w.View().Cluster(); now.Version != before.Version {
		t.Errorf("nothing was asked for, and changed: %+v", now.Spec)
	}
	req := swarm.InitRequest{ForceNewCluster: true}
	req.Spec.EncryptionConfig.AutoLockManagers = true
	req.Spec.CAConfig.NodeCertExpiry = 48 * time.Hour
	if err := clusterapi.Merge(t.Context(), w.Control, req); err != nil {
		t.Fatal(err)
	}
	want := before.Spec
	want.EncryptionConfig.AutoLockManagers, want.CAConfig.NodeCertExpiry = true, 48*time.Hour
	if now := w.View().Cluster(); !specs.Same(now.Spec, want) || now.Lock.Key.IsZero() && now.Lock.Pending.IsZero() {
		t.Errorf("got %+v, lock %+v", now.Spec, now.Lock)
	}
}

// TestAddressPools checks that reserved IP ranges are rejected as address pools.
func TestAddressPools(t *testing.T) {
	for _, c := range []struct{ pool, why string }{
		{"10.0.0.0/8", ""},
		{"127.0.0.0/16", "address pool 127.0.0.0/16: 127.0.0.0/8 is the loopback range of each host"},
		{"192.0.0.0/2", "224.0.0.0/4 is for multicast"},
		{"10.0.0.0/25", "is smaller than a subnet of size 24"},
	} {
		switch _, _, err := clusterapi.AddressPools([]string{c.pool}, 0); {
		case c.why == "" && err != nil, c.why != "" && (err == nil || !strings.Contains(err.Error(), c.why)):
			t.Errorf("%s: %v, want %q", c.pool, err, c.why)
		}
	}
}
