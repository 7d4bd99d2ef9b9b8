package images

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// checkComplete returns an error unless blobs have everything that the manifest of an image lists for its platform. An
// engine with containerd's store can run an image without its packed layers, and then exports it without them.
func checkComplete(info api.ImageInfo, blobs []Blob) error {
	if !info.Manifest || info.Converted {
		return nil // Each blob was requested by its digest.
	}
	find := func(digest string) (Blob, error) {
		if i := slices.IndexFunc(blobs, func(b Blob) bool { return b.Digest == digest }); i >= 0 {
			return blobs[i], nil
		}
		return Blob{}, fmt.Errorf("the engine has exported the image without its part %s: pull its base image, and build it again", digest)
	}
	l, err := readLayout(info, func(digest string) ([]byte, error) {
		b, err := find(digest)
		if err != nil {
			return nil, err
		}
		var data bytes.Buffer
		err = b.Write(&data, 0)
		return data.Bytes(), err
	})
	if err != nil {
		return err
	}
	for _, digest := range l.layers {
		if _, err := find(digest); err != nil {
			return err
		}
	}
	return nil
}
