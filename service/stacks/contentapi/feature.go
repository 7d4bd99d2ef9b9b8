package contentapi

import (
	"context"
	"errors"
	"io"
	"strconv"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the feature for the managers' content store.
func Feature(r *Replica) feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Show(endpoint.ContentStatus, func(*control.Control) api.ContentStatus {
				return api.ContentStatus{Available: true}
			}),
			feature.SubmitFor(endpoint.KeepContent, keep),
			feature.SubmitFor(endpoint.MatchContent, match),
		},
		NodeCalls: []feature.NodeCall{
			func(*control.Control) rpc.Endpoint { return r.readEndpoint() },
			func(*control.Control) rpc.Endpoint { return fetchCall.HandleFromNode(r.answerFetch) },
			func(*control.Control) rpc.Endpoint { return lacksCall.Handle(r.answerLacks) },
			func(*control.Control) rpc.Endpoint { return collectCall.Handle(r.answerCollect) },
		},
		Jobs: []feature.Job{{Name: "unused project files", Run: feature.WithoutControl(r.runCollector)}},
	}
}

// keep returns the blobs that the client has to upload. If there are none, it returns when the blobs are durable.
func keep(ctx context.Context, c *control.Control, stack string, blobs []api.Blob) ([]api.Blob, error) {
	wanted := api.Content{Stack: stack, Blobs: blobs}
	if err := admit(c, wanted); err != nil {
		return nil, err
	}
	if missing := c.Content.Missing(wanted); len(missing) > 0 {
		return missing, nil
	}
	return []api.Blob{}, c.Content.Replicate(ctx, wanted)
}

// HandleUpload serves endpoint.UploadContent. The request is a stream, so the API server binds it itself.
func HandleUpload(r feature.Request) (any, error) {
	in, err := feature.Decode[endpoint.UploadParams, feature.None](r)
	if err != nil {
		return nil, err
	}
	size, err := strconv.ParseInt(in.Params.Size, 10, 64)
	if err != nil {
		return nil, control.Invalid("invalid size %.40q: it must be a number of bytes", in.Params.Size)
	}
	blob := api.Blob{Digest: in.Params.Digest, Size: size}
	if err := admit(r.Control, api.Content{Stack: in.Ref, Blobs: []api.Blob{blob}}); err != nil {
		return nil, err
	}
	err = r.Control.Content.Put(in.Ref, blob, r.HTTP.Body)
	if errors.Is(err, content.ErrDamaged) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, control.Invalid("the request's body does not have the digest %s and the size %d", blob.Digest, blob.Size)
	}
	return feature.None{}, err
}

// admit returns an error unless the caller may put blobs into a stack's secrets.
func admit(c *control.Control, wanted api.Content) error {
	if err := c.MayStoreContent(wanted.Stack); err != nil {
		return err
	}
	return validate(wanted)
}

func validate(c api.Content) error {
	if len(c.Blobs) > api.MaxContentBlobs {
		return control.Invalid("the request names %d blobs: the limit is %d", len(c.Blobs), api.MaxContentBlobs)
	}
	for _, b := range c.Blobs {
		if err := b.Validate(api.MaxProjectPart); err != nil {
			return errdefs.ErrInvalidArgument.WithMessage(err.Error())
		}
	}
	return nil
}
