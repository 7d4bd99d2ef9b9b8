package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints with which one stack takes variables or images from another stack.
var (
	PreviewVariables = declare[None, api.StackPreviewRequest, PreviewValues](Spec{
		Name:    "PreviewVariables",
		Summary: "returns the values that a preview environment gets for the variables that its caller does not set",
		Method:  http.MethodPost,
		Path:    "/shoal/stack-previews/variables",
		Rights:  May(access.Create, access.Services),
		RunsOn:  Leader,
	})
	ReleasedBuilds = declare[None, None, StackBuilds](Spec{
		Name:    "ReleasedBuilds",
		Summary: "lists the built images of a stack's current successful release",
		Method:  http.MethodGet,
		Path:    "/shoal/stacks/{name}/builds",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	PromoteImage = declare[None, Promotion, ReleasedBuild](Spec{
		Name:         "PromoteImage",
		Summary:      "gives a built image of one stack a name in another stack",
		Method:       http.MethodPost,
		Path:         "/shoal/builds/promote",
		Rights:       May(access.Update, access.Services),
		RunsOn:       Leader,
		OldestClient: oldestDeployer,
	})
)

// PreviewValues has the variables that the cluster provides to a preview environment.
type PreviewValues struct {
	Variables []api.Variable `json:",omitempty"`
	// Questions are about the values whose authors have fewer privileges than the caller, by the variable's name.
	Questions map[string][]api.Question `json:",omitempty"`
	// Withheld names the other variables of the original stack.
	Withheld []string `json:",omitempty"`
}

// StackBuilds describes the built images of a release.
type StackBuilds struct {
	Release uint64
	// Checkout is the commit that was last deployed with these images, if that is known. Its hash may be shortened.
	Checkout api.Checkout `json:",omitzero"`
	// Images has the images by the full names of their services.
	Images map[string]ReleasedBuild
}

// ReleasedBuild is an image that the cluster has built.
type ReleasedBuild struct {
	Image  string
	IDs    []string
	Record api.BuildRecord
}

// Promotion asks for an image of another stack's current successful release, in place of a build.
type Promotion struct {
	api.BuildSubject
	From  string
	Image string
}
