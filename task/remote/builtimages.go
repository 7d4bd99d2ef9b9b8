package remote

import (
	"context"
	"errors"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
)

// builtImage is one platform's image of a build.
type builtImage struct{ Name, ID string }

// imageNameCall gives an image a further name, and imageExportCall returns its archive.
var (
	imageNameCall   = session.Output[builtImage]{Name: "image-name"}
	imageExportCall = session.Output[builtImage]{Name: "image-export"}
)

// loadBuild loads an image from the content store if a prune has removed it from the engine.
func (n *Node) loadBuild(ctx context.Context, image builtImage) error {
	return n.Images.Copy(ctx, api.ImageCopy{Name: image.Name, IDs: []string{image.ID}})
}

func (n *Node) nameImage(ctx context.Context, image builtImage, w io.Writer) error {
	return reportDownload(w, func() error {
		if err := n.loadBuild(ctx, image); err != nil {
			return err
		}
		return n.Engine.Images.NameBuild(ctx, image.ID, image.Name)
	})
}

func (n *Node) exportImage(ctx context.Context, image builtImage, w io.Writer) error {
	// The leader waits only briefly for the start of an answer.
	if _, err := w.Write(nil); err != nil {
		return err
	}
	if err := n.loadBuild(ctx, image); err != nil {
		return err
	}
	archive, err := n.Engine.Images.ExportBuild(ctx, image.ID)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, archive)
	return errors.Join(err, archive.Close())
}

// NameImage implements control.BuiltImages.
func (n *Nodes) NameImage(ctx context.Context, nodeID, id, name string) error {
	out, err := imageNameCall.Call(ctx, n.Sessions, nodeID, builtImage{Name: name, ID: id})
	if err != nil {
		return err
	}
	return awaitDownload(ctx, out)
}

// ExportImage implements control.BuiltImages.
func (n *Nodes) ExportImage(ctx context.Context, nodeID, id, name string) (io.ReadCloser, error) {
	return imageExportCall.Call(ctx, n.Sessions, nodeID, builtImage{Name: name, ID: id})
}
