package control_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/secrets"
)

var ci = access.Caller{Means: access.Socket, Name: "ci", From: "192.0.2.7", Node: "n1"}

// TestAudit checks what the audit log records for changes of every kind.
func TestAudit(t *testing.T) {
	w := controltest.New(t)
	c, err := w.As(ci)
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	var id string
	update := func(change func(*swarm.ServiceSpec)) error {
		s := w.Service(id)
		next := specs.Copy(s.Spec)
		change(&next)
		return serviceapi.Update(ctx, c, id, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
	}
	node := func(change func(*swarm.NodeSpec)) error {
		n, _ := w.View().Nodes.Get("node1")
		next := n.Spec
		change(&next)
		return clusterapi.UpdateNode(ctx, c, "node1", n.Version, next)
	}
	cluster := func(flags swarm.UpdateFlags, change func(*swarm.Spec)) error {
		cl := w.View().Cluster()
		next := cl.Spec
		change(&next)
		return clusterapi.Update(ctx, c, cl.Version, next, flags)
	}
	newest := uint64(0)
	for _, step := range []struct {
		do   func() error
		want string
	}{
		{func() (err error) {
			id, err = serviceapi.Create(ctx, c, controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080))), "")
			return err
		}, "ci: create service web: image: busybox, mode: replicated, replicas: 1, published ports: 8080:80"},
		{func() error {
			return update(func(s *swarm.ServiceSpec) {
				five := uint64(5)
				s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &five}
				s.TaskTemplate.ContainerSpec.Image = "web:v2"
				s.TaskTemplate.ContainerSpec.Env = []string{"PASSWORD=geheim"}
				s.Labels = map[string]string{"auth": "geheim"}
			})
		}, "ci: update service web: image: busybox → web:v2, replicas: 1 → 5, +env PASSWORD, +label auth"},
		{func() error { return update(func(*swarm.ServiceSpec) {}) }, ""},
		{func() error { return serviceapi.Remove(ctx, c, id) }, "ci: remove service web:"},
		{func() error {
			return node(func(s *swarm.NodeSpec) {
				// this label has no special meaning on a node
				s.Availability, s.Labels = swarm.NodeAvailabilityDrain, map[string]string{"disk": "ssd", api.GPUsLabel: "2"}
			})
		}, "ci: update node n1: availability: active → drain, +label disk, +label shoal.gpus"},
		{func() error { return cluster(swarm.UpdateFlags{RotateWorkerToken: true}, func(*swarm.Spec) {}) }, "ci: update swarm default: join token of workers"},
		{func() error {
			return cluster(swarm.UpdateFlags{}, func(s *swarm.Spec) {
				s.Labels = map[string]string{control.AllowPrivileged: "true", audit.LabelTo: "https://u:geheim@logs"}
			})
		}, "ci: update swarm default: label shoal.allow-privileged: true, +label shoal.audit.to, -label shoal.image-gc"},
		{func() error {
			_, err := secrets.CreateSecret(ctx, c, swarm.SecretSpec{Annotations: swarm.Annotations{Name: "db"}, Data: []byte("geheim")})
			return err
		}, "ci: create secret db:"},
		{func() error {
			return clusterapi.SetRegistry(ctx, c, endpoint.RegistryLogin{Host: "r.example.com", Username: "u", Password: secret.New("geheim")})
		}, "ci: create registry r.example.com: host, username, auth"},
		{func() error {
			_, err := serviceapi.SetQuota(ctx, c, api.QuotaChange{Stack: "shop", NanoCPUs: new(int64(2e9)), Ports: []api.PortRange{{First: 8000, Last: 8099}}})
			return err
		}, "ci: create quota shop: CPUs: 2, ports: 8000-8099"},
		{func() error { return clusterapi.LeaveNode(ctx, w.Control, "node1") }, ": leave node n1: role: manager → worker"},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		var got []string
		got, newest = controltest.Audited(t, w.Control, newest)
		if strings.Join(got, "\n") != step.want {
			t.Errorf("log has %q, want %q", got, step.want)
		}
	}
}

// TestAuditOfReports checks that the audit log names the sender and the image of a scan report, because a
// report decides which images may run. The automatic scan by the managers when a service is created produces
// no entry.
func TestAuditOfReports(t *testing.T) {
	w, f := controltest.NewPolicyWorld(t)
	f.Found = []api.Finding{{ID: "CVE-1", Severity: api.SeverityLow}}
	c, err := w.As(ci)
	if err != nil {
		t.Fatal(err)
	}
	_, newest := controltest.Audited(t, w.Control, 0)
	digest := controltest.DigestFor("ghcr.io/acme/web:v1")
	for _, step := range []struct{ image, report, want string }{
		{"ghcr.io/acme/web:v1", `{"findings":[{"id":"CVE-1","severity":"critical"},{"id":"CVE-2","severity":"low"}]}`, "findings: 2, worst: critical"},
		{"ghcr.io/acme/web:v1@" + digest, `{"findings":[]}`, "findings: 0"},
	} {
		if _, err := admission.AddReport(t.Context(), c, step.image, "", []byte(step.report)); err != nil {
			t.Fatal(err)
		}
		var got []string
		got, newest = controltest.Audited(t, w.Control, newest)
		if want := "ci: report image ghcr.io/acme/web:v1@" + digest + ": " + step.want; !slices.Equal(got, []string{want}) {
			t.Errorf("log has %q, want %q", got, want)
		}
	}

	w.Policy("scan", api.PolicySpec{MaxSeverity: api.SeverityHigh, Scanner: "https://scanner.example"})
	_, newest = controltest.Audited(t, w.Control, newest)
	if _, err := serviceapi.Create(t.Context(), c, controltest.Spec("web", controltest.Image("acme/other:v1")), ""); err != nil {
		t.Fatal(err)
	}
	if _, learned := w.View().Verdicts.One(store.ByName, controltest.DigestFor("acme/other:v1")); !learned {
		t.Fatal("the scanner's answer was not stored")
	}
	if got, _ := controltest.Audited(t, w.Control, newest); len(got) != 1 || !strings.HasPrefix(got[0], "ci: create service web:") {
		t.Errorf("log has %q, want the new service only", got)
	}
}

// secretText must never appear in the audit log.
const secretText = "geheim"

// fill sets all fields at random, and every string to the secret text.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(secretText + fmt.Sprint(rand.IntN(3)))
	case reflect.Pointer:
		if rand.IntN(4) > 0 {
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem())
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fill(v.Field(i))
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), rand.IntN(3), 3))
		for i := range v.Len() {
			fill(v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for i := range rand.IntN(4) {
			value := reflect.New(v.Type().Elem()).Elem()
			fill(value)
			v.SetMapIndex(reflect.ValueOf(fmt.Sprint("name", i)).Convert(v.Type().Key()), value)
		}
	case reflect.Bool:
		v.SetBool(rand.IntN(2) > 0)
	default:
		switch {
		case v.CanInt():
			v.SetInt(int64(rand.IntN(3)))
		case v.CanUint():
			v.SetUint(uint64(rand.IntN(3)))
		}
	}
}

// open replaces the secret text in the fields that the audit log may show: names, and values that the cluster
// validates.
func open(o api.Object) {
	switch o := o.(type) {
	case *api.Service:
		o.Spec.Name = "web"
		if c := o.Spec.TaskTemplate.ContainerSpec; c != nil {
			c.Image = fmt.Sprint("web:v", rand.IntN(3))
			for i := range c.Env {
				c.Env[i] = "NAME=" + c.Env[i]
			}
		}
	case *api.Node:
		o.Description.Hostname, o.Spec.Role, o.Spec.Availability = "n1", swarm.NodeRoleWorker, swarm.NodeAvailabilityActive
	case *api.Cluster:
		o.Spec.Name = "default"
		for i := range o.ExtraTokens {
			o.ExtraTokens[i].ID, o.ExtraTokens[i].Role = api.NewID(), swarm.NodeRoleWorker
		}
	case *api.File:
		o.Of, o.Spec.Name = api.KindSecret, "db"
	case *api.Network:
		o.Spec.Name = "back"
	case *api.Registry:
		o.Host = "r.example.com"
	case *api.Token:
		o.Name, o.Role, o.Stacks, o.Allow = "ci", "deployer", nil, nil
	}
	o.GetMeta().ID = "id"
}

func TestAuditShowsNoSecrets(t *testing.T) {
	v := store.New().View()
	shown := map[api.Kind]int{}
	for range 300 {
		for _, kind := range []func() api.Object{
			func() api.Object { return new(api.Service) }, func() api.Object { return new(api.Node) }, func() api.Object { return new(api.Cluster) },
			func() api.Object { return new(api.File) }, func() api.Object { return new(api.Network) }, func() api.Object { return new(api.Registry) },
			func() api.Object { return new(api.Token) },
		} {
			was, is := kind(), kind()
			for _, o := range []api.Object{was, is} {
				fill(reflect.ValueOf(o).Elem())
				open(o)
			}
			for _, pair := range [][2]api.Object{{nil, is}, {was, is}, {was, nil}} {
				d, ok := control.Describe(v, pair[0], pair[1])
				if text := fmt.Sprintf("%+v", d); strings.Contains(text, secretText) {
					t.Fatalf("%s: the log shows %s", is.Kind(), text)
				}
				if ok {
					shown[is.Kind()] += len(d.Changes)
				}
			}
		}
	}
	for _, kind := range []api.Kind{api.KindService, api.KindNode, api.KindCluster, api.KindRegistry} {
		if shown[kind] == 0 {
			t.Errorf("no changes of a %s were shown", kind)
		}
	}
}

// BenchmarkCreateWithAudit compares the cost of creating a service with and without the audit log.
func BenchmarkCreateWithAudit(b *testing.B) {
	for _, keep := range []string{"0", "90d"} {
		b.Run("keep="+keep, func(b *testing.B) {
			c, err := control.New(control.Config{Store: store.New(), Log: zap.NewNop()}).As(ci)
			if err != nil {
				b.Fatal(err)
			}
			first, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{ClusterID: "c", NodeID: "n", IngressID: "i", Addr: "192.0.2.1:2377"})
			if err != nil {
				b.Fatal(err)
			}
			if err := c.Store.Update(b.Context(), func(tx *store.Tx) error {
				for _, o := range first.Objects() {
					if cl, ok := o.(*api.Cluster); ok {
						cl.Spec.Labels = map[string]string{audit.LabelKeep: keep}
					}
					if err := tx.Put(o); err != nil {
						return err
					}
				}
				return nil
			}); err != nil {
				b.Fatal(err)
			}
			i := 0
			for b.Loop() {
				i++
				if _, err := serviceapi.Create(b.Context(), c, controltest.Spec(fmt.Sprint("web", i)), ""); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
