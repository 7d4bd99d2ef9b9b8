package remote

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestImageTurns checks that when many nodes need an image, only one of them pulls it from the registry.
func TestImageTurns(t *testing.T) {
	var turns imageTurns
	key, now := turnKey{image: "web@sha256:a"}, time.Now()
	lost := map[string]bool{}
	ask := func(node string, r api.ImageTurnRequest) string {
		id, wait := turns.next(key, node, r, now, func(other string) bool { return !lost[other] })
		switch {
		case id != "":
			return id
		case wait != "":
			return "waits for " + wait
		}
		return "pulls"
	}
	want := func(node string, r api.ImageTurnRequest, what string) {
		t.Helper()
		if got := ask(node, r); got != what {
			t.Errorf("%s %s, not %s", node, got, what)
		}
	}
	var plain api.ImageTurnRequest
	want("n1", plain, "pulls")
	want("n2", plain, "waits for n1")
	want("n1", plain, "pulls") // n1 asks again because its daemon restarted
	lost["n1"] = true
	want("n2", plain, "pulls")
	want("n3", plain, "waits for n2")

	ask("n2", api.ImageTurnRequest{Failed: true})
	want("n3", plain, "pulls")
	want("n4", plain, "pulls") // two nodes pull now, because the failure may have been specific to n2
	want("n5", plain, "waits for n4")

	ask("n5", api.ImageTurnRequest{Pulled: "sha256:2"}) // ignored, because n5 was not told to pull
	want("n5", plain, "waits for n4")
	ask("n5", api.ImageTurnRequest{Failed: true})
	want("n5", plain, "waits for n4")
	ask("n3", api.ImageTurnRequest{Pulled: "sha256:1"})
	want("n5", plain, "sha256:1")
	want("n5", api.ImageTurnRequest{Missed: "sha256:1"}, "waits for n4")
	ask("n4", api.ImageTurnRequest{Pulled: "sha256:1"})
	want("n5", plain, "sha256:1")
	now = now.Add(pullResultTTL)
	want("n5", plain, "pulls") // pull again, because the credentials may have been revoked
}

// TestSlowPull checks that nodes whose pull from the registry is slow do not block the other nodes for long.
func TestSlowPull(t *testing.T) {
	var turns imageTurns
	now := time.Now()
	for _, want := range []int{1, 2, 4, 8} {
		pulling := 0
		for i := range 20 {
			if _, wait := turns.next(turnKey{}, fmt.Sprint(i), api.ImageTurnRequest{}, now, func(string) bool { return true }); wait == "" {
				pulling++
			}
		}
		if pulling != want {
			t.Errorf("%d nodes pull, want %d", pulling, want)
		}
		now = now.Add(slowAfter)
	}
}

// TestInventedKinds checks that a node cannot exhaust the leader's memory by sending made-up image kinds.
func TestInventedKinds(t *testing.T) {
	var turns imageTurns
	for i := range 2 * maxKinds {
		turns.next(turnKey{kind: fmt.Sprint(i)}, "n1", api.ImageTurnRequest{}, time.Now(), nil)
	}
	if len(turns.of) != maxKinds {
		t.Errorf("it has %d turns", len(turns.of))
	}
}

// manifests is a fake registry with one image.
type manifests struct {
	text  string // the manifest; "" if the registry does not respond
	asked int
}

func (m *manifests) ImageProofs(context.Context, string, string, []string) ([]api.ImageProof, error) {
	if m.asked++; m.text == "" {
		return nil, errors.New("no route to host")
	}
	return []api.ImageProof{{Manifest: m.text}}, nil
}

// TestWhoGetsPulledImages checks that fetching an image from other nodes cannot bypass the registry's authentication.
func TestWhoGetsPulledImages(t *testing.T) {
	registry := &manifests{text: `{"config":{"digest":"sha256:1"}}`}
	n, turn := nodesWith(t, registry)
	turn("n1", api.ImageTurnRequest{})
	turn("n1", api.ImageTurnRequest{Pulled: "sha256:1"})
	if registry.asked != 0 {
		t.Error("one node alone costs a request")
	}
	if got := turn("n2", api.ImageTurnRequest{}); got.ID != "sha256:1" || !got.Proof.Proves(pinnedImage, got.ID, "") {
		t.Errorf("a node with the same credentials: %+v", got)
	}
	if got := turn("n3", api.ImageTurnRequest{}); got != (api.ImageTurn{}) {
		t.Errorf("a node without credentials must ask the registry: %+v", got)
	}
	for node, ok := range map[string]bool{"n2": true, "n3": false, "n4": false} {
		if err := n.PermitImage(t.Context(), node, "sha256:1"); (err == nil) != ok {
			t.Errorf("%s may have the image: %v", node, err)
		}
	}
	if _, err := n.ImageTurn(t.Context(), "n4", api.ImageTurnRequest{Image: pinnedImage}); !errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), "no task") {
		t.Errorf("a node without such a task: %v", err)
	}
	if registry.asked != 1 {
		t.Errorf("the registry was asked %d times for the manifest", registry.asked)
	}
}

// TestFalseReport covers a node that reports a different image than it was told to pull. Neither that node
// nor any other node may then fetch the reported image.
func TestFalseReport(t *testing.T) {
	n, turn := nodesWith(t, &manifests{text: `{"config":{"digest":"sha256:1"}}`})
	turn("n1", api.ImageTurnRequest{})
	turn("n1", api.ImageTurnRequest{Pulled: "sha256:2"})
	if err := n.PermitImage(t.Context(), "n1", "sha256:2"); !errdefs.IsPermissionDenied(err) {
		t.Errorf("it may have another service's image: %v", err)
	}
	if _, err := n.ImageSources(t.Context(), "n1", "web", []string{"sha256:2"}); !errdefs.IsPermissionDenied(err) {
		t.Errorf("it learns who has another service's image: %v", err)
	}
	if got := turn("n2", api.ImageTurnRequest{}); got != (api.ImageTurn{}) {
		t.Errorf("another node must ask the registry: %+v", got)
	}
}

// TestUnverifiable checks that every node pulls from the registry if the leader cannot resolve the image's digest.
func TestUnverifiable(t *testing.T) {
	_, turn := nodesWith(t, &manifests{})
	turn("n1", api.ImageTurnRequest{})
	if got := turn("n2", api.ImageTurnRequest{}); got != (api.ImageTurn{}) {
		t.Errorf("it waits for an image that it cannot verify: %+v", got)
	}
}

// pinnedImage refers by digest to the test manifest, whose config is sha256:1.
var pinnedImage = fmt.Sprintf("registry.example/web:v1@sha256:%x", sha256.Sum256([]byte(`{"config":{"digest":"sha256:1"}}`)))

// nodesWith returns a leader with three nodes. n1 and n2 have tasks with the same image and credentials, and
// n3 does not.
func nodesWith(t *testing.T, registry Manifests) (*Nodes, func(node string, r api.ImageTurnRequest) api.ImageTurn) {
	t.Helper()
	s := store.New()
	r := &api.Revision{Meta: api.Meta{ID: "r"}}
	r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: pinnedImage}
	service := func(id, auth string) *api.Service {
		out := &api.Service{Meta: api.Meta{ID: id}, Spec: r.Spec}
		out.SetRegistryAuths(map[string]secret.Value{api.ImageHost(r.Spec.TaskTemplate.ContainerSpec.Image): secret.New(auth)})
		out.Spec.Name = id
		return out
	}
	if err := s.Update(t.Context(), func(tx *store.Tx) error {
		err := errors.Join(tx.Put(r), tx.Put(service("ours", "secret")), tx.Put(service("theirs", "")))
		err = errors.Join(err, tx.Put(&api.Node{Meta: api.Meta{ID: "n1"}}))
		for node, service := range map[string]string{"n1": "ours", "n2": "ours", "n3": "theirs"} {
			err = errors.Join(err, tx.Put(&api.Task{Meta: api.Meta{ID: "t" + node}, NodeID: node, ServiceID: service, Revision: "r"}))
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	n := &Nodes{Store: s, Manifests: registry, Log: zap.NewNop()}
	return n, func(node string, r api.ImageTurnRequest) api.ImageTurn {
		t.Helper()
		r.Image = pinnedImage
		out, err := n.ImageTurn(t.Context(), node, r)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
}
