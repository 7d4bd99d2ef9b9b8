// Package controltest provides an in-memory cluster for tests of API operations.
package controltest

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/migration"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// Upgraded marks a node as running the current release if yes is true, and as running the last release otherwise.
func (w *World) Upgraded(id string, yes bool) {
	w.T.Helper()
	n, _ := w.View().Nodes.Get(id)
	n = api.Clone(n)
	n.Status.State = swarm.NodeStateReady
	n.Features = api.FeaturesOf(api.OldestVersion)
	if yes {
		n.Features = api.Features()
	}
	w.Put(n)
}

// Unconverted makes the state count as that of the last release.
func (w *World) Unconverted() {
	w.T.Helper()
	if err := w.Store.Update(w.T.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindDataVersion, api.DataVersionID) }); err != nil {
		w.T.Fatal(err)
	}
}

// Migrate runs all migration steps. Every manager must run the current release.
func (w *World) Migrate() {
	w.T.Helper()
	w.Unconverted()
	if err := migration.Prepare(w.T.Context(), w.Store); err != nil {
		w.T.Fatal(err)
	}
	if err := migration.Complete(w.T.Context(), w.Control); err != nil {
		w.T.Fatal(err)
	}
}

// Audited returns short descriptions of the audit log entries after the given entry number, and the newest
// entry number.
func Audited(t testing.TB, c *control.Control, after uint64) (out []string, newest uint64) {
	t.Helper()
	found, newest, err := c.AuditLog(audit.Query{After: after})
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range found {
		var e api.AuditEntry
		if err := json.Unmarshal(l.JSON, &e); err != nil {
			t.Fatal(err)
		}
		out = append(out, strings.TrimSpace(fmt.Sprintf("%s: %s %s %s: %s", e.User, e.Action, e.Kind, e.Name, strings.Join(e.Changes, ", "))))
	}
	return out, newest
}

// CertificateRequest returns a certificate signing request and its new private key.
func CertificateRequest(t testing.TB) (csr, key []byte) {
	t.Helper()
	csr, key, err := ca.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	return csr, key
}

// World is an in-memory cluster on which tests call API operations.
type World struct {
	*control.Control
	T     testing.TB
	Ports *Ports
	// Observer, if set, gets each change to the store. Set Observer before other goroutines write.
	Observer store.Observer
}

// Ports is a fake port checker. It looks up the owners of ports in a map whose keys are store.PortKey values.
type Ports struct {
	Taken map[string]string
	Err   error

	mu    sync.Mutex
	Asked [][]api.Port
}

// InUse implements control.PortChecker.
func (f *Ports) InUse(_ context.Context, ports []api.Port) ([]control.NodePortOwner, error) {
	f.mu.Lock()
	f.Asked = append(f.Asked, ports)
	f.mu.Unlock()
	var owners []control.NodePortOwner
	for _, p := range ports {
		if owner, ok := f.Taken[store.PortKey(p.Protocol, uint32(p.Published))]; ok {
			owners = append(owners, control.NodePortOwner{Node: "n1", PortOwner: api.PortOwner{Protocol: p.Protocol, Port: p.Published, Owner: owner}})
		}
	}
	return owners, f.Err
}

// New returns a cluster with one node. The test fails if a stored object is modified in place.
func New(t testing.TB) *World {
	t.Helper()
	w := &World{T: t, Ports: &Ports{Taken: map[string]string{}}}
	w.Control = control.New(control.Config{Store: store.New(), Ports: w.Ports, Log: zap.NewNop()})
	check := checkImmutable(t)
	w.Store.Observe(func(at time.Time, old, now api.Object) {
		check(at, old, now)
		if w.Observer != nil {
			w.Observer(at, old, now)
		}
	})
	first, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{
		ClusterID: "cluster", NodeID: "node1", IngressID: "ingress1", Addr: "10.255.0.1:2377",
		JoinTokens:  swarm.JoinTokens{Worker: "SWMTKN-1-dig-w", Manager: "SWMTKN-1-dig-m"},
		Description: swarm.NodeDescription{Hostname: "n1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	w.Put(first.Objects()...)
	return w
}

// Put writes objects directly to the store, without API validation.
func (w *World) Put(objects ...api.Object) {
	w.T.Helper()
	if err := w.Store.Update(w.T.Context(), func(tx *store.Tx) error {
		for _, o := range objects {
			if err := tx.Put(o); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		w.T.Fatal(err)
	}
}

// Spec returns a valid service spec with the given changes applied.
func Spec(name string, changes ...func(*swarm.ServiceSpec)) swarm.ServiceSpec {
	s := swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: name},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "busybox"}},
	}
	for _, c := range changes {
		c(&s)
	}
	return s
}

// Publish returns a spec change that sets the published ports.
func Publish(ports ...swarm.PortConfig) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.EndpointSpec = &swarm.EndpointSpec{Ports: ports} }
}

// Ingress returns a port that is published through the routing mesh.
func Ingress(target, published uint32) swarm.PortConfig {
	return swarm.PortConfig{TargetPort: target, PublishedPort: published}
}

// Host returns a port that is published in host mode, only on the nodes that run the service's tasks.
func Host(target, published uint32) swarm.PortConfig {
	return swarm.PortConfig{TargetPort: target, PublishedPort: published, PublishMode: "host"}
}

// Create creates a service, and returns it.
func (w *World) Create(s swarm.ServiceSpec) *api.Service {
	w.T.Helper()
	return w.Service(MustCreate(w.T, w.Control, s))
}

// Service returns the stored service with the given ID.
func (w *World) Service(id string) *api.Service {
	w.T.Helper()
	s, ok := w.View().Services.Get(id)
	if !ok {
		w.T.Fatalf("no service %s", id)
	}
	return s
}

// Change updates a service the way clients do: it reads the spec, changes it and sends it back.
func (w *World) Change(id string, change func(*swarm.ServiceSpec)) *api.Service {
	w.T.Helper()
	s := w.Service(id)
	next := specs.Copy(s.Spec)
	change(&next)
	err := Confirming(w.T.Context(), func(ctx context.Context) error {
		return serviceapi.Update(ctx, w.Control, id, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
	})
	if err != nil {
		w.T.Fatal(err)
	}
	return w.Service(id)
}

// WantError fails the test unless err is of the expected kind and contains the given text.
func WantError(t testing.TB, err error, is func(error) bool, text string) {
	t.Helper()
	if err == nil || !is(err) || !strings.Contains(err.Error(), text) {
		t.Fatalf("want error %q of the right kind, got %v", text, err)
	}
}

// Race calls f concurrently n times, and returns the errors.
func Race(n int, f func(i int) error) []error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = f(i) })
	}
	all.Wait()
	return errs
}

// OneWins fails the test unless exactly one of the errors is nil and all others are of the expected kind.
func OneWins(t testing.TB, errs []error, is func(error) bool, text string) {
	t.Helper()
	won := 0
	for _, err := range errs {
		if err == nil {
			won++
			continue
		}
		WantError(t, err, is, text)
	}
	if won != 1 {
		t.Fatalf("%d of %d succeeded", won, len(errs))
	}
}

// Config returns the spec of a config with the given name and data.
func Config(name string, data []byte) swarm.ConfigSpec {
	return swarm.ConfigSpec{Annotations: swarm.Annotations{Name: name}, Data: data}
}

// Consumer creates a service that uses a secret, a config, or both.
func (w *World) Consumer(name, secret, config string) string {
	w.T.Helper()
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}}
	c := &swarm.ContainerSpec{Image: "web:1"}
	if secret != "" {
		s, err := secrets.GetSecret(w.Control, secret)
		if err != nil {
			w.T.Fatal(err)
		}
		c.Secrets = []*swarm.SecretReference{{SecretID: s.ID, SecretName: secret, File: &swarm.SecretReferenceFileTarget{Name: "k", Mode: 0o444}}}
	}
	if config != "" {
		s, err := secrets.GetConfig(w.Control, config)
		if err != nil {
			w.T.Fatal(err)
		}
		c.Configs = []*swarm.ConfigReference{{ConfigID: s.ID, ConfigName: config, File: &swarm.ConfigReferenceFileTarget{Name: "c", Mode: 0o444}}}
	}
	spec.TaskTemplate.ContainerSpec = c
	id, err := serviceapi.Create(w.T.Context(), w.Control, spec, "")
	if err != nil {
		w.T.Fatal(err)
	}
	return id
}

// Uses returns the data of the secret that a service uses.
func (w *World) Uses(name string) string {
	w.T.Helper()
	s, ok := w.View().Services.One(store.ByName, name)
	if !ok {
		w.T.Fatalf("no service %s", name)
	}
	f, ok := w.View().Secrets.Get(s.Spec.TaskTemplate.ContainerSpec.Secrets[0].SecretID)
	if !ok {
		return "gone"
	}
	data, _ := f.Join(w.View().Chunks.Get)
	return string(data)
}

// RollBackTo rolls a service back to one of its revisions.
func (w *World) RollBackTo(id, to string) error {
	w.T.Helper()
	return serviceapi.Update(w.T.Context(), w.Control, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Rollback: true, To: to})
}

// ErrorText returns the text of an error, or "" if the error is nil.
func ErrorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// WithToken creates a token and returns a Control with the permissions of that token.
func (w *World) WithToken(req api.TokenRequest) *control.Control {
	w.T.Helper()
	req.Name = "t" + api.NewID()
	if len(w.View().Cluster().RootCA.Cert) == 0 {
		WithRoot(w.T, w.Control) // a token refers to the cluster's root certificate
	}
	token, err := clusterapi.CreateToken(w.T.Context(), w.Control, req)
	if err != nil {
		w.T.Fatal(err)
	}
	caller, err := w.Authenticate(token.Secret)
	if err != nil {
		w.T.Fatal(err)
	}
	c, err := w.As(caller)
	if err != nil {
		w.T.Fatal(err)
	}
	return c
}

// LimitedTo returns a Control with the permissions of a token that may deploy only one stack.
func (w *World) LimitedTo(stack string, allow ...string) *control.Control {
	w.T.Helper()
	return w.WithToken(api.TokenRequest{Role: access.Deploy, Stacks: []string{stack}, Allow: allow})
}

// MustCreate creates a service with a caller's permissions, and returns its ID.
func MustCreate(t testing.TB, c *control.Control, s swarm.ServiceSpec) string {
	t.Helper()
	var id string
	err := Confirming(t.Context(), func(ctx context.Context) (err error) {
		id, err = serviceapi.Create(ctx, c, s, "")
		return err
	})
	if err != nil {
		t.Fatalf("create service %s: %v", s.Name, err)
	}
	return id
}

// Confirming makes a request as a user who answers every question with yes. The services of tests run the same program,
// so each one that shares a volume is a second writer.
func Confirming(ctx context.Context, request func(context.Context) error) error {
	var answered api.Answered
	for {
		err := request(control.WithAnswered(ctx, answered))
		reason := api.ReasonOf(err)
		if reason.Code != api.ReasonUnanswered || slices.Contains(answered, reason.Name) {
			return err
		}
		answered = append(answered, reason.Name)
	}
}

// ChangeAs is like Change, but uses the permissions of the given caller and returns the error.
func (w *World) ChangeAs(c *control.Control, id string, change func(*swarm.ServiceSpec)) error {
	w.T.Helper()
	s := w.Service(id)
	next := specs.Copy(s.Spec)
	change(&next)
	return serviceapi.Update(w.T.Context(), c, id, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
}

// WithRoot gives the cluster a root certificate.
func WithRoot(t testing.TB, c *control.Control) *ca.Root {
	t.Helper()
	root, err := ca.NewRoot("cluster", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key, err := root.KeyPEM()
	if err != nil {
		t.Fatal(err)
	}
	token := func() string { return ca.Token{Digest: ca.Digest(root.Cert), Secret: ca.NewSecret()}.String() }
	if err := c.Store.Update(context.Background(), func(tx *store.Tx) error {
		cl := api.Clone(tx.Cluster())
		cl.RootCA = api.RootCA{Cert: root.CertPEM(), Key: secret.NewBytes(key)}
		cl.JoinTokens = swarm.JoinTokens{Worker: token(), Manager: token()}
		return tx.Put(cl)
	}); err != nil {
		t.Fatal(err)
	}
	return root
}
