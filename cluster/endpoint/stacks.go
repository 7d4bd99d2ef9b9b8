package endpoint

import (
	"net/http"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for deploying stacks.
var (
	PlanBuild = declare[None, api.BuildQuestion, api.BuildPlan](Spec{
		Name:         "PlanBuild",
		Summary:      "reports whether an image must be built, and for which platforms",
		Method:       http.MethodPost,
		Path:         "/shoal/builds/plan",
		Rights:       May(access.Read, access.Services),
		RunsOn:       Leader,
		OldestClient: oldestDeployer,
	})
	Build = declare[None, Stream, Stream](Spec{
		Name:          "Build",
		Summary:       "builds an image on a node; both bodies are streams of frames",
		Method:        http.MethodPost,
		Path:          "/shoal/builds",
		Rights:        May(access.Update, access.Services),
		RunsOn:        LeaderDuplex,
		RequestMedia:  MediaBuild,
		ResponseMedia: MediaBuild,
	})
	StackIndex = declare[None, None, Index](Spec{
		Name:    "StackIndex",
		Summary: "returns a hash that changes whenever a plan of the stack may change",
		Method:  http.MethodGet,
		Path:    "/shoal/stacks/{name}",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	Releases = declare[None, None, []api.Release](Spec{
		Name:        "Releases",
		Summary:     "lists the releases of a stack",
		Method:      http.MethodGet,
		Path:        "/shoal/stacks/{name}/releases",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	RemoveStack = declare[None, Removal, RemovalProgress](Spec{
		Name:       "RemoveStack",
		Summary:    "begins or continues the removal of a stack, or of some of its services, in the reverse order of depends_on",
		Method:     http.MethodPost,
		Path:       "/shoal/stacks/{name}/remove",
		Rights:     May(access.Remove, access.Services),
		RunsOn:     Leader,
		Repeatable: true,
	})
	ProtectedStacks = declare[None, None, []string](Spec{
		Name:        "ProtectedStacks",
		Summary:     "lists the names of the protected stacks",
		Method:      http.MethodGet,
		Path:        "/shoal/protected-stacks",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	ProtectStack = declare[None, None, None](Spec{
		Name:       "ProtectStack",
		Summary:    "protects a stack from deployments by mistake, and lets only administrators remove its services or replace its data",
		Method:     http.MethodPost,
		Path:       "/shoal/protected-stacks/{name}",
		Rights:     Rights{Rule: Admin},
		RunsOn:     Leader,
		Repeatable: true,
	})
	UnprotectStack = declare[None, None, None](Spec{
		Name:    "UnprotectStack",
		Summary: "lifts the protection of a stack",
		Method:  http.MethodDelete,
		Path:    "/shoal/protected-stacks/{name}",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	DownServices = declare[None, None, []swarm.ServiceSpec](Spec{
		Name:    "DownServices",
		Summary: "lists the last specs of a stack's services that \"down\" has removed",
		Method:  http.MethodGet,
		Path:    "/shoal/stacks/{name}/down",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	StackOrigin = declare[None, None, api.Origin](Spec{
		Name:        "StackOrigin",
		Summary:     "returns the folder that a stack was last deployed from; all fields are empty if that is not known",
		Method:      http.MethodGet,
		Path:        "/shoal/stacks/{name}/origin",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	PlanStackRollback = declare[StackRollbackParams, None, api.Rollback](Spec{
		Name:    "PlanStackRollback",
		Summary: "returns the steps that roll a stack back to a release",
		Method:  http.MethodGet,
		Path:    "/shoal/stacks/{name}/rollback",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	StackPreviews = declare[None, None, []api.StackPreview](Spec{
		Name:        "StackPreviews",
		Summary:     "lists the preview environments",
		Method:      http.MethodGet,
		Path:        "/shoal/stack-previews",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	BeginStackPreview = declare[None, api.StackPreviewRequest, api.StackPreview](Spec{
		Name:         "BeginStackPreview",
		Summary:      "creates or renews a preview environment",
		Method:       http.MethodPost,
		Path:         "/shoal/stack-previews",
		Rights:       May(access.Create, access.Services),
		RunsOn:       Leader,
		OldestClient: oldestDeployer,
	})
	GitStacks = declare[None, None, []api.GitStatus](Spec{
		Name:        "GitStacks",
		Summary:     "lists the stacks that are deployed from git",
		Method:      http.MethodGet,
		Path:        "/shoal/git-stacks",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	SetGitStack = declare[None, api.GitSpec, api.GitStatus](Spec{
		Name:    "SetGitStack",
		Summary: "deploys a stack from a git repository, now and after each new commit",
		Method:  http.MethodPost,
		Path:    "/shoal/git-stacks",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	UpdateGitStack = declare[GitChangeParams, api.GitChange, api.GitStatus](Spec{
		Name:    "UpdateGitStack",
		Summary: "replaces the git settings of a stack, and can keep the values of its variables",
		Method:  http.MethodPost,
		Path:    "/shoal/git-stacks/{stack}",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	PlanGitStack = declare[GitChangeParams, api.GitChange, api.GitPlan](Spec{
		Name:    "PlanGitStack",
		Summary: "returns the variables of a repository's current commit, and what deploying it would do",
		Method:  http.MethodPost,
		Path:    "/shoal/git-stacks/{stack}/plan",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	GitStack = declare[None, None, api.GitStatus](Spec{
		Name:        "GitStack",
		Summary:     "returns the state of a stack that is deployed from git",
		Method:      http.MethodGet,
		Path:        "/shoal/git-stacks/{stack}",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	RemoveGitStack = declare[None, None, None](Spec{
		Name:    "RemoveGitStack",
		Summary: "stops deploying a stack from git, and leaves the stack as it is",
		Method:  http.MethodDelete,
		Path:    "/shoal/git-stacks/{stack}",
		Rights:  May(access.Remove, access.Services),
		RunsOn:  Leader,
	})
	DryRunServices = declare[None, []api.PreviewRequest, []api.Preview](Spec{
		Name:    "DryRunServices",
		Summary: "reports what creating or updating services would do, without changing anything",
		Method:  http.MethodPost,
		Path:    "/shoal/preview",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	CompareImages = declare[CompareImagesParams, None, ImageComparison](Spec{
		Name:    "CompareImages",
		Summary: "reports whether two digests of a repository have the same images for the platforms of all nodes",
		Method:  http.MethodGet,
		Path:    "/shoal/image-comparison",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	RebuiltImage = declare[RebuiltImageParams, None, RebuiltImageInfo](Spec{
		Name:    "RebuiltImage",
		Summary: "looks for an image on the nodes instead of in a registry",
		Method:  http.MethodGet,
		Path:    "/shoal/rebuilt-image",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
)

// MediaBuild is the media type of the streams of Build.
const MediaBuild = "application/vnd.shoal.build"

// Index is the response body of the StackIndex API endpoint.
type Index struct {
	Index uint64
	// ClusterVersion is the highest version that all nodes support.
	ClusterVersion api.ClusterVersion `json:",omitzero"`
	// Winner is the number of the deployment that has taken over the stack last, and Removed is that of the last removal; see
	// api.DeploymentHeader.
	Winner, Removed uint64 `json:",omitempty"`
	// Preparing is true while a deployment that began before the caller's is still building or uploading.
	Preparing bool `json:",omitempty"`
	// Deploying is true while a submitted deployment has no result.
	Deploying bool `json:",omitempty"`
}

// CompareImagesParams are the parameters of CompareImages.
type CompareImagesParams struct {
	// Image is the name of an image, with its digest.
	Image string `query:"image"`
	// Digest is another digest in the same repository.
	Digest string `query:"digest"`
	// RegistryAuth has credentials for the registry of the image, encoded as in the Docker API.
	RegistryAuth string `header:"X-Registry-Auth"`
}

// ImageComparison is the response body of CompareImages.
type ImageComparison struct {
	// Same is false if some node would run another image, or if the registry does not describe both digests.
	Same bool
}

// StackRollbackParams are the parameters of PlanStackRollback.
type StackRollbackParams struct {
	// To is the number of the stack release to roll back to. If To is empty, the target is the last working
	// release that differs from the current stack.
	To string `query:"to"`
	// WithData makes an empty To choose the last good state before the trouble, to which the data returns, too.
	WithData bool `query:"with-data"`
}

// GitChangeParams are the parameters of PlanGitStack and UpdateGitStack.
type GitChangeParams struct {
	// AllowHTTP confirms that the stack's secrets may be sent unencrypted to an http:// URL.
	AllowHTTP bool `query:"allow-http"`
}

// RebuiltImageParams are the parameters of RebuiltImage.
type RebuiltImageParams struct {
	// Image is the name of the image.
	Image string `query:"image"`
	// Nodes requests the list of nodes that have the image, instead of the image's ID.
	Nodes bool `query:"nodes"`
}

// RebuiltImageInfo is the response of the RebuiltImage endpoint, which looks for an image on the nodes
// instead of in a registry. Without the query parameter "nodes", the response has the same format as the
// response of Docker's /distribution endpoint.
type RebuiltImageInfo struct {
	Descriptor *ImageDescriptor `json:",omitempty"`
	Platforms  []string         `json:",omitzero"`
	// Known is false if no node has answered whether it has the image. The field is set only if the request
	// has the query parameter "nodes".
	Known *bool `json:",omitempty"`
	// Nodes lists the names of the nodes that have the image. The field is set only if the request has the
	// query parameter "nodes".
	Nodes *[]string `json:",omitempty"`
}

// ImageDescriptor identifies an image on the nodes.
type ImageDescriptor struct {
	Digest string `json:"digest"`
}
