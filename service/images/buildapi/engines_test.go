package buildapi_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/images/buildapi"
)

// engines simulates nodes on which every build succeeds. The ID of a built image is its Dockerfile followed
// by its platform.
type engines struct {
	*nodes
	images      []engineImage
	omitsInputs bool // the nodes do not report the inputs of a build, so the build gets no receipt
}

type engineImage struct{ node, name, id, platform string }

func clusterWithEngines(t *testing.T) (*controltest.World, *engines) {
	w, fake := cluster(t)
	w.Upgraded("node1", true)
	e := &engines{nodes: fake}
	w.Builders, w.Images = e, e
	return w, e
}

func (e *engines) Build(_ context.Context, nodeID string) (io.ReadWriteCloser, error) {
	return &engineBuild{engines: e, node: nodeID}, nil
}

func (e *engines) NodeImages(_ context.Context, name string, ids []string) (found []api.NodeImage) {
	for _, image := range e.images {
		n := api.NodeImage{NodeID: image.node, Platform: image.platform}
		if image.name == name {
			n.ID = image.id
		}
		if slices.Contains(ids, image.id) {
			n.Held = []string{image.id}
		}
		found = append(found, n)
	}
	return found
}

func (e *engines) KnownImages(string, []string) ([]api.NodeImage, bool) { return nil, false }

// engineBuild is a simulated build that responds with one progress line and then the result.
type engineBuild struct {
	*engines
	node   string
	answer bytes.Buffer
}

func (b *engineBuild) Read(p []byte) (int, error) { return b.answer.Read(p) }

func (b *engineBuild) Write(frame []byte) (int, error) {
	var r api.BuildRequest
	if err := readJSONFrame(bytes.NewReader(frame), &r); err != nil {
		return 0, err
	}
	result := api.BuildResult{ID: r.Dockerfile + "@" + r.Platform}
	if !b.omitsInputs {
		result.Inputs = api.BuildInputs(r.BuildOptions, r.Platforms, nil)
	}
	b.images = append(b.images, engineImage{node: b.node, name: r.Image(), id: result.ID, platform: r.Platform})
	if err := api.WriteFrameJSON(&b.answer, api.FrameStderr, "progress"); err != nil {
		return 0, err
	}
	return len(frame), api.WriteFrameJSON(&b.answer, api.FrameResult, result)
}

func readJSONFrame(from io.Reader, into any) error {
	_, payload, err := api.ReadFrame(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(payload, into)
}

// build runs an image build to completion, and returns the image name and the result.
func build(t *testing.T, c *control.Control, r api.BuildRequest) (image string, result api.BuildResult) {
	t.Helper()
	_, stream, err := buildapi.Start(t.Context(), c, r)
	if err != nil {
		t.Fatal(err)
	}
	var progress string
	if err := readJSONFrame(stream, &progress); err != nil || progress != "progress" {
		t.Fatalf("the progress is %q: %v", progress, err)
	}
	if err := readJSONFrame(stream, &result); err != nil {
		t.Fatal(err)
	}
	return stream.Image, result
}
