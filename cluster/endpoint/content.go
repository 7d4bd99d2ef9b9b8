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
	MatchContent = declare[None, ContentComparison, api.ProjectArchive](Spec{
		Name:    "MatchContent",
		Summary: "returns the blobs, owners and modes of deployed project files if they have the same content as the client's",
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
	// Packed describes the client's parts of that path. If these are deployed, the answer has no entries.
	Packed []api.Blob
	// Files is a digest of the names and the content of the client's files and symlinks.
	Files string
}

// UploadParams are the parameters of UploadContent.
type UploadParams struct {
	// Digest is "sha256:" and the hash of the request's body.
	Digest string `query:"digest"`
	// Size is the length of the request's body, in bytes.
	Size string `query:"size"`
}
