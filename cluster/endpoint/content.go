package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// These endpoints put the parts of project files into the managers' content store. A secret then refers to the parts
// with api.EncodeBlobList. Parts that no secret refers to are removed after an hour. The caller must be allowed to
// create or to update the secrets of the stack, which the operation checks.
var (
	// Managers before api.Version07 call ContentStatus when they deploy project files, also if another manager leads.
	ContentStatus = declare[None, None, api.ContentStatus](Spec{
		Name:    "ContentStatus",
		Summary: "reports whether the cluster keeps project files in its content store",
		Method:  http.MethodGet,
		Path:    "/shoal/content",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	KeepContent = declare[None, []api.Blob, []api.Blob](Spec{
		Name:    "KeepContent",
		Summary: "returns the blobs of a stack that must be uploaded, or none once a majority of the managers has them all",
		Method:  http.MethodPost,
		Path:    "/shoal/stacks/{name}/content/keep",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	MatchContent = declare[None, ContentComparison, []api.Blob](Spec{
		Name:    "MatchContent",
		Summary: "returns the blobs of deployed project files if they unpack to the same data as the client's, and none otherwise",
		Method:  http.MethodPost,
		Path:    "/shoal/stacks/{name}/content/match",
		Rights:  May(access.Update, access.Secrets),
		RunsOn:  Leader,
	})
	UploadContent = declare[UploadParams, Stream, None](Spec{
		Name:         "UploadContent",
		Summary:      "stores a blob of a stack on the leader",
		Method:       http.MethodPost,
		Path:         "/shoal/stacks/{name}/content",
		Rights:       May(access.Read, access.Services),
		RunsOn:       Leader,
		RequestMedia: "application/octet-stream",
	})
)

// ContentComparison is the request of MatchContent.
type ContentComparison struct {
	// Secrets has the names of the deployed secrets of one project path, in order.
	Secrets []string
	// Packed describes the client's parts of that path, and Unpacked describes the same parts before compression.
	Packed, Unpacked []api.Blob
	// Files is a digest of the files without their owners and permissions. If it is set, an equal digest is a match, too.
	Files string `json:",omitempty"`
}

// UploadParams are the parameters of UploadContent.
type UploadParams struct {
	// Digest is "sha256:" and the hash of the request's body.
	Digest string `query:"digest"`
	// Size is the length of the request's body, in bytes.
	Size string `query:"size"`
}
