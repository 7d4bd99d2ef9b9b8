package volume

import (
	"context"
	"io"
	"strings"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/images"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// Images reads and writes the images of this node for full backups.
type Images interface {
	// Export returns the description of an image, and its blobs, which can be read until done is called.
	Export(ctx context.Context, id string) (description string, blobs []images.Blob, done func(), err error)
	// Import stores an image from its description, with a function that writes each blob.
	Import(description string, write func(w io.Writer, digest string) error) error
}

// blobFile returns the name of a blob's file in a snapshot.
func blobFile(digest string) string { return strings.ReplaceAll(digest, ":", "-") }

// backUpImage stores an image as a snapshot with one file for each blob. The blobs are not compressed, so that layers
// with few changes share most of their chunks.
func (a *Agent) backUpImage(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (r api.JobResult, err error) {
	repository, store, err := a.open(ctx, job, backup.ImagesName)
	if err != nil {
		return r, err
	}
	defer store.Close()
	id := job.Volumes[0].Name
	description, blobs, done, err := a.Images.Export(ctx, id)
	if err != nil {
		return r, err
	}
	defer done()
	var streams []backup.Stream
	for _, b := range blobs {
		streams = append(streams, backup.Stream{Name: blobFile(b.Digest), Write: func(w io.Writer) error { return b.Write(w, 0) }})
	}
	labels := map[string]string{backup.ImageLabel: id, backup.ImageDescriptionLabel: description}
	report := func(s backup.Stats) { progress.Store(uint64(s.Transferred)) }
	saved, err := repository.Save(target.WithLimit(ctx, int64(job.Limit)), streams, labels, report)
	if backup.MayBeFull(err) {
		return r, api.WithCode(err, api.ReasonTargetFull)
	}
	r.Snapshots = []api.VolumeSnapshot{backup.Listing{}.Describe(saved)}
	return r, err
}

// restoreImage puts an image into the node's content store, from which tasks load it.
func (a *Agent) restoreImage(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) error {
	repository, store, err := a.open(ctx, job, backup.ImagesName)
	if err != nil {
		return err
	}
	defer store.Close()
	ctx = target.WithLimit(ctx, int64(job.Limit))
	saved, err := repository.OpenStreams(ctx, job.Snapshot)
	if err != nil {
		return err
	}
	return a.Images.Import(saved.Labels[backup.ImageDescriptionLabel], func(w io.Writer, digest string) error {
		return saved.Copy(ctx, countingWriter{w, progress}, blobFile(digest))
	})
}

type countingWriter struct {
	io.Writer
	count *atomic.Uint64
}

func (w countingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	w.count.Add(uint64(n))
	return n, err
}
