package remote

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
)

type copierFunc func(context.Context, api.ImageCopy) error

func (f copierFunc) Copy(ctx context.Context, c api.ImageCopy) error { return f(ctx, c) }

// holdsAll answers like a node that has every image.
func holdsAll() map[string]session.Method {
	return map[string]session.Method{imageCall.Name: func(_ context.Context, args json.RawMessage, w io.Writer) error {
		var a imageArgs
		return errors.Join(json.Unmarshal(args, &a), json.NewEncoder(w).Encode(api.NodeImage{Held: a.IDs}))
	}}
}

func labeledNode(id, label, value string) *api.Node {
	n := &api.Node{Meta: api.Meta{ID: id}, Role: swarm.NodeRoleWorker, Description: swarm.NodeDescription{Hostname: id}}
	n.Spec.Labels = map[string]string{label: value}
	return n
}

// TestCopyIsPermittedWhileItRuns checks that a node may fetch an image while it is making a spare copy, and
// which source nodes it is given.
func TestCopyIsPermittedWhileItRuns(t *testing.T) {
	r := newRig(t, labeledNode("target", api.ZoneLabel, "b"), labeledNode("source", api.ZoneLabel, "a"),
		labeledNode("metered", api.MeteredLabel, "true"), labeledNode("neighbor", api.ZoneLabel, "b"))
	r.connect("source", holdsAll())
	r.connect("metered", holdsAll())
	ids := []string{"sha256:a"}
	node := &Node{Images: copierFunc(func(ctx context.Context, c api.ImageCopy) error {
		sources, err := r.ImageSources(ctx, "target", c.LocalName(), c.IDs)
		if err != nil || len(sources) != 1 || sources[0].NodeID != "source" || sources[0].After != "" {
			t.Errorf("sources %+v: %v", sources, err)
		}
		r.zones.mark(r.Store.View(), "neighbor", c.Name, ids, sources, r.copies.targets(ids)...)
		if len(sources) != 1 || sources[0].After != "target" {
			t.Errorf("the image would cross to the zone twice: %+v", sources)
		}
		if r.PermitImage(ctx, "target", "sha256:a") != nil || r.PermitImage(ctx, "target", "sha256:b") == nil || r.PermitImage(ctx, "neighbor", "sha256:a") == nil {
			t.Error("the permission is not for exactly this node and image")
		}
		return errors.New("no space left")
	})}
	r.connect("target", session.ByName(imageCopyCall.Handle(node.copyImage)))
	if err := r.CopyImage(t.Context(), "target", api.ImageCopy{Name: "app", IDs: ids}); err == nil || err.Error() != "no space left" {
		t.Errorf("the copy ended with %v", err)
	}
	if err := r.PermitImage(t.Context(), "target", "sha256:a"); !errdefs.IsPermissionDenied(err) {
		t.Errorf("after the copy: %v", err)
	}
}

func TestCanceledCopyEndsOnItsNode(t *testing.T) {
	r := newRig(t, &api.Node{Meta: api.Meta{ID: "target"}})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	node := &Node{Images: copierFunc(func(ctx context.Context, _ api.ImageCopy) error {
		defer close(ended)
		cancel()
		<-ctx.Done()
		return ctx.Err()
	})}
	r.connect("target", session.ByName(imageCopyCall.Handle(node.copyImage)))
	if err := r.CopyImage(ctx, "target", api.ImageCopy{Name: "app", IDs: []string{"sha256:a"}}); err == nil {
		t.Error("a canceled copy has succeeded")
	}
	<-ended
}
