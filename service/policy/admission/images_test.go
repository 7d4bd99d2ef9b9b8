package admission_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// engines simulates the local images of nodes. It maps image names to IDs for each node, and records when
// each image was built.
type engines struct {
	names []map[string]string
	built map[string]time.Time
	asked int
}

func (e *engines) NodeImages(_ context.Context, name string, ids []string) (out []api.NodeImage) {
	e.asked++
	for _, node := range e.names {
		n := api.NodeImage{ID: node[name], Created: e.built[node[name]]}
		for _, id := range ids {
			if _, there := e.built[id]; there {
				n.Held = append(n.Held, id)
			}
		}
		out = append(out, n)
	}
	return out
}

func (*engines) KnownImages(string, []string) ([]api.NodeImage, bool) { return nil, false }

// TestRebuiltImage tests an image that is in no registry and is rebuilt under the same name. A deployment
// updates the service to the rebuilt image. Scaling and a repeated deployment do not change the image.
func TestRebuiltImage(t *testing.T) {
	w := controltest.New(t)
	e := &engines{names: []map[string]string{{"web:v1": "sha256:a"}}, built: map[string]time.Time{"sha256:a": time.Now()}}
	w.Images = e
	image := func(name string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = name }
	}
	scale := func(n uint64) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
	}
	// deploy acts like a client: it asks for the image's digest and, if there is one, includes the digest in
	// the service spec.
	deploy := func(id string, more func(*swarm.ServiceSpec)) *api.Service {
		name := "web:v1"
		if digest := admission.RebuiltImage(t.Context(), w.Control, name); digest != "" {
			name += "@" + digest
		}
		return w.Change(id, func(s *swarm.ServiceSpec) { image(name)(s); more(s) })
	}
	runs := func(step string, s *api.Service, ids ...string) {
		t.Helper()
		r, _ := w.View().Revisions.Get(s.Revision)
		if !slices.Equal(r.Images.IDs, ids) || s.Spec.TaskTemplate.ContainerSpec.Image != "web:v1" {
			t.Errorf("%s: %s runs %v, want %v", step, s.Spec.TaskTemplate.ContainerSpec.Image, r.Images.IDs, ids)
		}
	}
	if digest := admission.RebuiltImage(t.Context(), w.Control, "web:v1"); digest != specs.RebuiltPrefix+"sha256:a" {
		t.Errorf("the image of a new service has the digest %q", digest)
	}
	first := w.Create(controltest.Spec("web", image("web:v1")))
	runs("created", first, "sha256:a")
	if again := deploy(first.ID, scale(1)); again.Revision != first.Revision {
		t.Error("a deployment of the same image made another revision")
	}

	e.names[0]["web:v1"], e.built["sha256:b"] = "sha256:b", time.Now()
	asked := e.asked
	if scaled := w.Change(first.ID, scale(2)); scaled.Revision != first.Revision || e.asked != asked {
		t.Error("scaling looked for another image")
	}
	placed := w.Change(first.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 2} })
	runs("placed", placed, "sha256:a")

	second := deploy(first.ID, scale(3))
	runs("deployed", second, "sha256:b")
	if r, _ := w.View().Revisions.Get(second.Revision); r.Like != "" || !slices.Equal(r.Changes, []string{"image web:v1 rebuilt"}) {
		t.Errorf("the revision is like %q and changes %q", r.Like, r.Changes)
	}
	if again := deploy(first.ID, scale(3)); again.Revision != second.Revision {
		t.Error("a second deployment made another revision")
	}
	if err := serviceapi.Update(t.Context(), w.Control, first.ID, serviceapi.UpdateRequest{Version: w.Service(first.ID).Version, Rollback: true}); err != nil {
		t.Fatal(err)
	}
	runs("rolled back", w.Service(first.ID), "sha256:a")

	force := func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }
	runs("forced after a rollback", w.Change(first.ID, force), "sha256:a")
	e.names[0]["web:v1"], e.built["sha256:c"] = "sha256:c", time.Now()
	runs("forced after another build", w.Change(first.ID, force), "sha256:c")
}

// TestPinnedImage checks that nodes are not queried about an image that is specified by digest or ID.
func TestPinnedImage(t *testing.T) {
	w := controltest.New(t)
	e := &engines{}
	w.Images = e
	const id = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	for name, image := range map[string]string{"a": "web:v1@" + id, "b": id, "c": id[len("sha256:"):]} {
		s := w.Create(controltest.Spec(name, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = image }))
		if got := s.Spec.TaskTemplate.ContainerSpec.Image; got != image || e.asked > 0 {
			t.Errorf("%s became %s, and nodes were asked %d times", image, got, e.asked)
		}
	}
}

// TestImageNodes checks that a client can find out which nodes have an image before it deploys a service.
func TestImageNodes(t *testing.T) {
	w := controltest.New(t)
	if _, known := admission.ImageNodes(t.Context(), w.Control, "app"); known {
		t.Error("nobody was asked")
	}
	w.Images = answers{{NodeID: "n1"}}
	if names, known := admission.ImageNodes(t.Context(), w.Control, "app"); !known || len(names) > 0 {
		t.Errorf("%v have an image that is on no node", names)
	}
	node := &api.Node{Meta: api.Meta{ID: "n1"}}
	node.Description.Hostname = "h1"
	if err := w.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(node) }); err != nil {
		t.Fatal(err)
	}
	w.Images = answers{{NodeID: "n1", ID: "sha256:a"}, {NodeID: "n2"}}
	if names, _ := admission.ImageNodes(t.Context(), w.Control, "app"); !slices.Equal(names, []string{"h1"}) {
		t.Errorf("%v have it", names)
	}
}

type answers []api.NodeImage

func (a answers) NodeImages(context.Context, string, []string) []api.NodeImage { return a }
func (a answers) KnownImages(string, []string) ([]api.NodeImage, bool)         { return a, true }
