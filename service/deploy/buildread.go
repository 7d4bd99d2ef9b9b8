package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/imagerefs"
	"github.com/shoal-cluster/shoal/service/buildcontext"
	"github.com/shoal-cluster/shoal/service/compose"
)

// largeContext is the size above which a build context most likely includes files by mistake.
const largeContext = 500 << 20

// buildReader reads the Dockerfiles and contexts of a stack's builds, and finds out which builds use which others.
type buildReader struct {
	*imageBuilder
	// isDryRun makes an unavailable git repository a warning, because a plan may be made where it cannot be reached.
	isDryRun bool
	// candidates lists the builds that can be the base of another build.
	candidates []*imageBuild
	// ordered lists the builds that have been read. Each comes after its bases.
	ordered []*imageBuild

	contexts  map[[2]string]*namedFiles // keyed by directory and ignore file
	checkouts map[[3]string]checkout    // keyed by URL, ref and token
}

// namedFiles is a build context with the name under which nodes cache it. Services with the same context share the name,
// so that a node receives the files only once.
type namedFiles struct {
	*buildcontext.Context
	name string
}

// additionalContext is a context besides the main one, with its name in the Dockerfile.
type additionalContext struct {
	name  string
	files *buildcontext.Context
}

// readAll reads the wanted builds, and adds the services that name their images. Each build comes after its bases.
func (r *buildReader) readAll(ctx context.Context, wanted []*imageBuild) ([]*imageBuild, error) {
	var refused error
	for _, b := range wanted {
		refused = errors.Join(refused, b.Refused)
	}
	if refused != nil {
		return nil, refused
	}
	for _, b := range wanted {
		if err := r.visit(ctx, b, nil); err != nil {
			return nil, err
		}
	}
	return slices.Concat(r.ordered, r.buildsOfUsers(wanted)), nil
}

// visit reads a build and its bases. users lists the builds that wait for this one.
func (r *buildReader) visit(ctx context.Context, b *imageBuild, users []string) error {
	name := b.spec.Name
	switch {
	case slices.Contains(r.ordered, b):
		return nil
	case slices.Contains(users, name):
		return r.stack.ErrorAt("build", name, "services are built from each other's images: %s", strings.Join(append(users, name), " > "))
	case b.Refused != nil:
		return b.Refused
	}
	r.warnOfFiles(b.Warnings...)
	err := r.read(ctx, b)
	if _, unreachable := errors.AsType[fetchError](err); unreachable && r.isDryRun && ctx.Err() == nil {
		r.warn(fmt.Sprintf("the build of service %s is not checked: %v", name, err))
		b.files, b.recipe, b.bases = &buildcontext.Context{}, name, nil
	} else if err != nil {
		return r.stack.ErrorAt("build", name, "service %s cannot be built: %v", name, err)
	}
	for _, image := range slices.Sorted(maps.Keys(b.bases)) {
		base := b.bases[image]
		if base.isInactive && !slices.Contains(r.ordered, base) {
			base.inheritConstraints(b.subject.Constraints)
		}
		if err := r.visit(ctx, base, append(users, name)); err != nil {
			return err
		}
	}
	r.ordered = append(r.ordered, b)
	return nil
}

// read reads the Dockerfile and the contexts of a build.
func (r *buildReader) read(ctx context.Context, b *imageBuild) error {
	dir, err := r.locate(ctx, b, compose.BuildSource{Dir: b.Context, Git: b.Git})
	if err != nil {
		return err
	}
	file, err := dir.dockerfile(b.File)
	if err != nil {
		return err
	}
	if err := b.readDockerfile(file); err != nil {
		return err
	}
	main, err := r.files(ctx, b, dir, file)
	if err != nil {
		return err
	}
	if err := main.CheckFetched(b.Dockerfile, r.Options.Build.MayBeUnfetched); err != nil {
		return err
	}
	b.files, b.filesName = main.Context, main.name
	additional, err := r.findImages(ctx, b)
	if err != nil {
		return err
	}
	parts := []*buildcontext.Context{main.Context}
	for _, a := range additional {
		parts = append(parts, a.files)
	}
	if b.files, err = buildcontext.Combine(ctx, parts); err != nil {
		return err
	}
	for _, a := range additional {
		b.images[a.name] = api.BuildContextImage(r.stack.Name, a.files.Files)
	}
	b.AdditionalContexts = len(additional)
	if len(additional) > 0 {
		b.filesName = b.spec.Name + " with additional contexts"
	}
	b.recipe = b.files.Inputs(b.BuildOptions, b.Platforms)
	return nil
}

func (b *imageBuild) readDockerfile(file string) error {
	size := len(b.Dockerfile)
	if file != "" {
		data, err := ReadBuildInput(file)
		if err != nil {
			return err
		}
		text, err := buildcontext.Text(file, data)
		if err != nil {
			return err
		}
		b.Dockerfile, size = string(text), max(len(data), len(text))
	}
	for _, data := range b.Secrets {
		size += len(data.Reveal())
	}
	if size > api.MaxBuildInput {
		return fmt.Errorf("the combined size of its Dockerfile and build secrets exceeds %s", units.BytesSize(api.MaxBuildInput))
	}
	return nil
}

// ReadBuildInput reads a Dockerfile or a build secret. It stops one byte after the maximum size that a build
// accepts, so that an oversized file can be detected without reading all of it.
func ReadBuildInput(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, api.MaxBuildInput+1))
}

// files lists a context, unless another build uses the same. dockerfile may be "".
func (r *buildReader) files(ctx context.Context, b *imageBuild, dir contextDir, dockerfile string) (*namedFiles, error) {
	if err := dir.checkInside(filepath.Join(dir.path, ".dockerignore")); err != nil {
		return nil, err
	}
	ignoreFile := buildcontext.IgnoreFile(dir.path, dockerfile)
	key := [2]string{dir.path, ignoreFile}
	if known := r.contexts[key]; known != nil {
		return known, nil
	}
	files, err := buildcontext.List(ctx, dir.path, ignoreFile)
	if err != nil {
		return nil, err
	}
	if dir.checkout != "" {
		files.UseGitModes()
	}
	if files.Bytes > largeContext {
		r.warnOfFiles(fmt.Sprintf("the build context of %s is %s in size, most of it in %s: use %s to exclude files that the image does not need",
			b.spec.Name, units.BytesSize(float64(files.Bytes)), files.Largest(), ignoreFile))
	}
	name := b.spec.Name
	if b.files != nil { // This is an additional context, and the main context has the service's name.
		name += " " + filepath.Base(dir.path)
	}
	r.contexts[key] = &namedFiles{Context: files, name: name}
	return r.contexts[key], nil
}

// findImages decides what each image name in a Dockerfile stands for. It returns the additional contexts that have files.
func (r *buildReader) findImages(ctx context.Context, b *imageBuild) (additional []additionalContext, err error) {
	sources := map[string]compose.BuildSource{}
	for name, source := range b.Additional {
		sources[imagerefs.Key(name)] = source
	}
	b.images, b.bases = map[string]string{}, map[string]*imageBuild{}
	for _, name := range imagerefs.List(b.Dockerfile, b.imageOptions()) {
		switch source, isContext := sources[name]; {
		case !isContext:
			r.useImage(b, name, name)
		case source.Image != "":
			b.images[name] = source.Image
			r.useImage(b, name, imagerefs.Key(source.Image))
		case source.Service != "":
			r.useService(b, name, source.Service)
		default:
			dir, err := r.locate(ctx, b, source)
			if err != nil {
				return nil, err
			}
			files, err := r.files(ctx, b, dir, "")
			if err == nil {
				err = files.CheckFetched("", r.Options.Build.MayBeUnfetched)
			}
			if err != nil {
				return nil, err
			}
			additional = append(additional, additionalContext{name: name, files: files.Context})
		}
	}
	return additional, nil
}

// useImage makes another service's build the base for a name in a Dockerfile, if that service builds the image. A build
// that starts from the name of its own image, such as nginx, means the registry's image.
func (r *buildReader) useImage(b *imageBuild, name, image string) {
	if base := buildOfImage(r.candidates, image); base != nil && !slices.Contains(b.names, image) {
		b.bases[name] = base
	}
}

// useService makes a service's build the base for a name in a Dockerfile, or its image if the service is not built.
func (r *buildReader) useService(b *imageBuild, name, key string) {
	if i := slices.IndexFunc(r.candidates, func(other *imageBuild) bool { return other.key == key }); i >= 0 {
		b.bases[name] = r.candidates[i]
		return
	}
	for _, s := range slices.Concat(r.stack.Services, r.stack.Inactive) {
		if s.Build != nil && writtenName(&s) == key {
			b.images[name] = s.Spec.Labels[compose.LabelImage]
		}
	}
}
