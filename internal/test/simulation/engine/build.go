package engine

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerfile/shell"
)

// imageBuild is one run of Docker's classic builder, which gets its context as a tar archive. BuildKit would need a gRPC
// session, which costs far more processor time.
type imageBuild struct {
	store    *imageStore
	progress *imageProgress

	files      map[string][]byte // These are the files of the build context.
	steps      []*parser.Node
	lexer      *shell.Lex
	args       map[string]string
	labels     map[string]string
	logins     map[string]registry.AuthConfig
	tags       []string
	target     string
	alwaysPull bool
	noCache    bool

	globalArgs []string // These are the variables of the ARG instructions before the first FROM, as NAME=VALUE.
	stages     []*buildStage
}

// serveBuild answers POST /build.
func (s *imageStore) serveBuild(w http.ResponseWriter, r *http.Request) {
	b := &imageBuild{store: s, progress: &imageProgress{w: w}}
	if err := b.readRequest(r); err != nil {
		writeError(w, http.StatusBadRequest, "%v", err)
		return
	}
	img, err := b.run(r.Context())
	if err != nil {
		b.progress.fail(err)
		return
	}
	s.add(img)
	b.progress.send(map[string]any{"aux": map[string]string{"ID": img.ID}})
	b.progress.printf("Successfully built %s\n", img.shortID())
	for _, tag := range b.tags {
		s.tag(img, tag)
		b.progress.printf("Successfully tagged %s\n", tag)
	}
}

func (b *imageBuild) readRequest(r *http.Request) (err error) {
	query := r.URL.Query()
	if query.Get("version") == "2" {
		return errors.New("the simulated engine does not have BuildKit")
	}
	b.target = strings.ToLower(query.Get("target"))
	b.alwaysPull = imageOption(r, "pull")
	b.noCache = imageOption(r, "nocache")
	for _, tag := range query["t"] {
		name, err := imageNameFrom(tag, "")
		if err != nil {
			return err
		}
		b.tags = append(b.tags, reference.FamiliarString(name))
	}
	logins, err := base64.URLEncoding.DecodeString(r.Header.Get("X-Registry-Config"))
	if err != nil {
		return fmt.Errorf("invalid X-Registry-Config: %w", err)
	}
	decode := func(text string, into any) error { return json.Unmarshal([]byte(cmp.Or(text, "null")), into) }
	err = errors.Join(decode(query.Get("buildargs"), &b.args), decode(query.Get("labels"), &b.labels), decode(string(logins), &b.logins))
	if err != nil {
		return fmt.Errorf("invalid build options: %w", err)
	}
	if b.files, err = readImageFiles(r.Body); err != nil {
		return fmt.Errorf("read the build context: %w", err)
	}
	return b.readDockerfile(cmp.Or(query.Get("dockerfile"), "Dockerfile"))
}

func (b *imageBuild) readDockerfile(name string) error {
	text, ok := b.files[name]
	if !ok {
		return errdefs.ErrInvalidArgument.WithMessage("Cannot locate specified Dockerfile: " + name)
	}
	parsed, err := parser.Parse(bytes.NewReader(text))
	if err != nil {
		return fmt.Errorf("dockerfile parse error: %w", err)
	}
	b.steps = parsed.AST.Children
	b.lexer = shell.NewLex(parsed.EscapeToken)
	// Clients apply .dockerignore, except to these two files, which the engine needs.
	ignored := strings.Fields(string(b.files[".dockerignore"]))
	for _, file := range []string{name, ".dockerignore"} {
		if slices.Contains(ignored, file) {
			delete(b.files, file)
		}
	}
	return nil
}

// run returns the image of the target stage, without storing it.
func (b *imageBuild) run(ctx context.Context) (Image, error) {
	for i, step := range b.steps {
		if strings.EqualFold(step.Value, "from") && b.target != "" && b.stageNamed(b.target) != nil {
			break
		}
		b.progress.printf("Step %d/%d : %s\n", i+1, len(b.steps), step.Original)
		if err := spendImageTime(ctx, b.store.times.buildStep); err != nil {
			return Image{}, err
		}
		if err := b.runStep(ctx, step); err != nil {
			return Image{}, err
		}
	}
	if b.target != "" && b.stageNamed(b.target) == nil {
		return Image{}, fmt.Errorf("target stage %q could not be found", b.target)
	}
	if len(b.stages) == 0 {
		return Image{}, errors.New("no build stage in current context")
	}
	img := b.stages[len(b.stages)-1].image
	maps.Copy(img.Labels, b.labels)
	return b.finish(img), nil
}

// finish gives an image its creation time and its ID. If the engine still has an image from the same inputs, the result
// is that image, as with Docker's build cache. Other engines, and builds without the cache, make another ID.
func (b *imageBuild) finish(img Image) Image {
	withTime := func(created time.Time) Image {
		img.ID = ""
		img.Created = created
		return img.withConfig()
	}
	img.history = append(slices.Clip(img.history), imageStep{CreatedBy: "built on " + b.store.cfg.Hostname, EmptyLayer: true})
	if !b.noCache {
		for _, cached := range b.store.list() {
			if slices.Equal(cached.history, img.history) && withTime(cached.Created).ID == cached.ID {
				return withTime(cached.Created)
			}
		}
	}
	return withTime(time.Now())
}

// stageNamed returns the stage with a name or a number, or nil.
func (b *imageBuild) stageNamed(name string) *buildStage {
	for i, stage := range b.stages {
		if stage.name != "" && stage.name == strings.ToLower(name) || fmt.Sprint(i) == name {
			return stage
		}
	}
	return nil
}

// source returns the image that FROM or COPY --from names, and pulls it if necessary.
func (b *imageBuild) source(ctx context.Context, ref string) (Image, error) {
	if stage := b.stageNamed(ref); stage != nil {
		return stage.image, nil
	}
	if ref == "scratch" {
		return Image{}, nil
	}
	if img, ok := b.store.find(ref); ok && !b.alwaysPull {
		return img, nil
	}
	name, err := imageNameFrom(ref, "")
	if err != nil {
		return Image{}, errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf("failed to parse stage name %q: %v", ref, err))
	}
	return b.store.pull(ctx, name, b.logins[reference.Domain(name)], b.progress)
}
