package builder

import (
	"context"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// This file provides the images that a Dockerfile uses and that are in no registry.

// fetchBases gets the builds of other services that a Dockerfile uses from other nodes, unless the engine has them.
func (b *Builder) fetchBases(ctx context.Context, r *api.BuildRequest, progress io.Writer) error {
	for _, base := range r.Bases {
		found, err := b.engine.Image(ctx, base.Name, base.IDs)
		if err != nil {
			return err
		}
		if found.ID != "" {
			continue
		}
		fmt.Fprintln(progress, "Getting base image", base.Name, "from another node")
		if err := b.copyImage(ctx, base); err != nil {
			return fmt.Errorf("get base image %s: %w", base.Name, err)
		}
	}
	return nil
}

// contextDockerfile turns the files of a context into an image.
const contextDockerfile = "FROM scratch\nCOPY . /\n"

// buildContexts builds an image for each additional context, and returns the files of the main context. No version of
// the engine's build endpoint accepts named contexts, but every engine can copy and mount files from an image.
func (b *Builder) buildContexts(ctx context.Context, r *api.BuildRequest, all *Files, progress io.Writer) (*Files, error) {
	if r.AdditionalContexts == 0 {
		return all, nil
	}
	for i := 1; i <= r.AdditionalContexts; i++ {
		description := fmt.Sprintf("additional context %d of %d", i, r.AdditionalContexts)
		if _, err := b.storeContext(ctx, r, all.below(api.BuildContextDir(i)), description, progress); err != nil {
			return nil, err
		}
	}
	return all.below(api.BuildContextDir(0)), nil
}

// storeContext returns the name of an image that has the given files, and builds that image if it does not exist.
func (b *Builder) storeContext(ctx context.Context, r *api.BuildRequest, files *Files, description string, progress io.Writer) (string, error) {
	name := api.BuildContextImage(r.Stack, files.list)
	found, err := b.engine.Image(ctx, name, nil)
	if err != nil || found.ID != "" {
		return name, err
	}
	fmt.Fprintln(progress, "Storing", description)
	repository, tag := api.SplitImage(name)
	request := &api.BuildRequest{
		BuildSubject: api.BuildSubject{Stack: r.Stack, Service: path.Base(repository)},
		BuildOptions: api.BuildOptions{Dockerfile: contextDockerfile},
		Tag:          tag,
		Platform:     r.Platform,
	}
	if _, err := b.engine.Build(ctx, Job{BuildRequest: request, Files: files}, io.Discard); err != nil {
		return "", fmt.Errorf("store %s: %w", description, err)
	}
	return name, nil
}

// below returns the files in a top-level directory as a context of their own.
func (f *Files) below(dir string) *Files {
	part := &Files{Key: f.Key + "-" + dir, times: map[string]stamp{}, content: f.content}
	for _, file := range f.list {
		if rest, ok := strings.CutPrefix(file.Path, dir+"/"); ok {
			part.times[rest] = f.times[file.Path]
			file.Path = rest
			part.list = append(part.list, file)
		}
	}
	return part
}
