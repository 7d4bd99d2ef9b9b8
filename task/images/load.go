package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// transfer gets one image from the nodes that have it in the form that info describes.
type transfer struct {
	f          *Fetcher
	want       Wanted
	info       api.ImageInfo
	containerd bool // this node's engine uses containerd's image store
	note       func(string)
}

// attempt downloads the blobs of the image that the engine does not have, or all of them, and loads the image into the
// engine. again reports whether another attempt may succeed.
func (t transfer) attempt(ctx context.Context, all bool) (again bool, err error) {
	l := &layout{config: t.info.ID, diffIDs: t.info.Layers, layers: t.info.Layers}
	converts := t.info.Converted || t.info.Manifest != t.containerd
	if converts {
		l, err = readLayout(t.info, func(digest string) ([]byte, error) { return t.readBlob(ctx, digest) })
		if err != nil {
			return errors.As(err, new(errCorrupt)), err
		}
	}
	engine, held := t.f.cfg.Engine, 0
	if !all && !t.containerd {
		if held, err = engine.LayersHeld(ctx, l.diffIDs); err != nil {
			return false, err
		}
	}
	var parts []string
	if converts || !t.containerd {
		parts = unique(append([]string{l.config}, l.layers[held:]...))
	}
	d, err := t.open(ctx, parts)
	if err != nil {
		return false, err
	}
	defer d.close()
	a := archive{info: t.info}
	if converts {
		if a, err = l.archive(d.blobs, t.containerd); err != nil {
			return false, err
		}
	}
	if a.name, err = engine.NameFor(ctx, a.info.ID, t.want.Name); err != nil {
		return false, err
	}
	// The record comes first. Without it, the leader would take the loaded image for a new build.
	if a.info.ID != t.info.ID {
		conversion := Conversion{ID: t.info.ID, Name: t.want.Name, Manifests: l.manifests}
		if err := engine.RecordConversion(ctx, a.info.ID, conversion); err != nil {
			return false, err
		}
	}
	return t.load(ctx, a, d, all)
}

// open starts the download of the given blobs, or of all blobs if parts is empty.
func (t transfer) open(ctx context.Context, parts []string) (*download, error) {
	d := &download{
		ctx: ctx, f: t.f, want: t.want, note: t.note, used: map[string]bool{},
		id: t.info.ID, converted: t.info.Converted, parts: parts,
	}
	return d, d.connect()
}

// readBlob downloads and verifies an index, a manifest or a config.
func (t transfer) readBlob(ctx context.Context, digest string) ([]byte, error) {
	d, err := t.open(ctx, []string{digest})
	if err != nil {
		return nil, err
	}
	defer d.close()
	d.note = func(string) {} // Only the progress of the layers is worth a report.
	data, err := io.ReadAll(io.LimitReader(d, min(d.size, maxConfig)))
	if err == nil && digestOf(data) != digest {
		t.f.markBadSources(t.info.ID, d.used)
		return nil, errCorrupt{digest}
	}
	return data, err
}

// load passes a download on to the engine while it arrives.
func (t transfer) load(ctx context.Context, a archive, d *download, all bool) (again bool, err error) {
	engine, id, name := t.f.cfg.Engine, a.info.ID, t.want.Name
	r, to := io.Pipe()
	wrote := make(chan error, 1)
	go func() {
		err := a.write(to, d.blobs, d)
		if err == nil {
			d.note("loading the layers received from " + d.from.Name)
		}
		_ = to.CloseWithError(err)
		wrote <- err
	}()
	loaded := engine.LoadImage(ctx, id, name, r)
	_ = r.CloseWithError(io.ErrClosedPipe)
	err = <-wrote
	var corrupt errCorrupt
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case errors.As(err, &corrupt):
		t.f.markBadSources(t.info.ID, d.used)
		return true, err
	case err != nil && !errors.Is(err, io.ErrClosedPipe):
		return false, err
	case loaded != nil:
		// A layer that the engine had may have been removed, so retry with all layers. Do not retry if the
		// disk is full, because downloading more layers would not help.
		again = !all && !errdefs.IsUnavailable(loaded) && !strings.Contains(loaded.Error(), syscall.ENOSPC.Error())
		return again, fmt.Errorf("load image %s from node %s: %w", name, d.from.Name, loaded)
	}
	here, err := engine.Image(ctx, id, []string{id})
	if err == nil && here.ID != id {
		return true, fmt.Errorf("load image %s: the loaded image does not have the expected ID %s", name, id)
	}
	return false, err
}
