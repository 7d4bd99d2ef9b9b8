package admission

import (
	"context"
	"encoding/json"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the definition that registers two functions with the daemon: admission policies, and
// support for images that exist only on nodes and not in a registry.
func Feature() feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Show(endpoint.Policies, Policies),
			feature.Set(endpoint.SetPolicy, handleSetPolicy),
			feature.Handle(endpoint.TestPolicies, handleTest),
			feature.Handle(endpoint.AddScanReport, handleReport),
			feature.Find(endpoint.Policy, Policy),
			feature.Act(endpoint.RemovePolicy, RemovePolicy),
			feature.Handle(endpoint.CompareImages, CompareImages),
			feature.Handle(endpoint.RebuiltImage, FindRebuiltImage),
		},
		NodeCalls: []feature.NodeCall{feature.Answer(NeededImagesCall, answerNeededImages)},
		Jobs:      []feature.Job{{Name: "unused image verdicts", Run: CollectVerdicts}},
	}
}

func handleSetPolicy(ctx context.Context, c *control.Control, p endpoint.NamedPolicy) error {
	return SetPolicy(ctx, c, p.Name, p.Spec)
}

// handleTest handles the API request to test admission policies. It returns the policy violations of the
// existing services.
func handleTest(ctx context.Context, c *control.Control, in feature.Query[endpoint.TestPoliciesParams]) ([]api.PolicyProblem, error) {
	return TestPolicies(ctx, c, in.Params.Policy)
}

// handleReport handles the API request that uploads a vulnerability scanner's report about an image.
func handleReport(
	ctx context.Context, c *control.Control, in feature.Input[endpoint.ScanReportParams, json.RawMessage],
) (endpoint.ImageDigest, error) {
	digest, err := AddReport(ctx, c, in.Params.Image, in.Params.RegistryAuth, in.Body)
	return endpoint.ImageDigest{Digest: digest}, err
}

// FindRebuiltImage handles the API request for the digest of an image that was rebuilt on the nodes. The
// response has the format of a registry digest lookup. Its list of platforms is empty, so that a service is
// not restricted to the platforms of the nodes that answered.
func FindRebuiltImage(
	ctx context.Context, c *control.Control, in feature.Query[endpoint.RebuiltImageParams],
) (endpoint.RebuiltImageInfo, error) {
	image := in.Params.Image
	if in.Params.Nodes { // The CLI asks which nodes have an image if no registry has it.
		names, known := ImageNodes(ctx, c, image)
		return endpoint.RebuiltImageInfo{Known: &known, Nodes: &names}, nil
	}
	id := RebuiltImage(ctx, c, image)
	if id == "" {
		return endpoint.RebuiltImageInfo{}, errdefs.ErrNotFound.WithMessage("the nodes have no rebuilt version of image " + image)
	}
	return endpoint.RebuiltImageInfo{Descriptor: &endpoint.ImageDescriptor{Digest: id}, Platforms: []string{}}, nil
}

// NeededImagesCall is the request with which a node sends the leader a list of its local images and learns
// which of these images the cluster still needs.
var NeededImagesCall = rpc.Call[[]api.LocalImage, []string]{
	Path: "/shoal/needed-images", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable list of images",
}

func answerNeededImages(_ context.Context, c *control.Control, images []api.LocalImage) ([]string, error) {
	return NeededImages(c, images), nil
}
