package engine

import (
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
)

// routes registers the endpoints of images and builds. The name of an image can contain slashes, so the patterns cannot
// include what follows the name.
func (s *imageStore) routes(mux *http.ServeMux) {
	mux.HandleFunc("GET /images/json", s.serveList)
	mux.HandleFunc("GET /images/get", s.serveSave)
	mux.HandleFunc("GET /images/{name...}", s.serveInspect)
	mux.HandleFunc("POST /images/create", s.servePull)
	mux.HandleFunc("POST /images/load", s.serveLoad)
	mux.HandleFunc("POST /images/prune", s.servePrune)
	mux.HandleFunc("POST /images/{name...}", s.serveTag)
	mux.HandleFunc("DELETE /images/{name...}", s.serveRemove)
	mux.HandleFunc("GET /distribution/{name...}", s.serveDistribution)
	mux.HandleFunc("POST /auth", s.serveLogin)
	mux.HandleFunc("POST /build", s.serveBuild)
}

func errNoSuchImage(ref string) error {
	return errdefs.ErrNotFound.WithMessage("No such image: " + shortImageName(ref))
}

// imageInPath returns the image of a request for /images/NAME/ACTION.
func (s *imageStore) imageInPath(r *http.Request, action string) (Image, error) {
	name, ok := strings.CutSuffix(r.PathValue("name"), "/"+action)
	if !ok {
		return Image{}, errdefs.ErrNotImplemented.WithMessage("the simulated engine does not implement " + r.Method + " " + r.URL.Path)
	}
	img, ok := s.find(name)
	if !ok {
		return Image{}, errNoSuchImage(name)
	}
	return img, nil
}

// imageOption returns a boolean parameter of a request.
func imageOption(r *http.Request, name string) bool {
	isSet, _ := strconv.ParseBool(r.URL.Query().Get(name))
	return isSet
}

// imageFilters returns the filters of a request, which may only be of the given kinds.
func imageFilters(r *http.Request, kinds ...string) (filters.Args, error) {
	args, err := filters.FromJSON(r.URL.Query().Get("filters"))
	if err != nil {
		return args, errdefs.ErrInvalidArgument.WithMessage(err.Error())
	}
	for _, kind := range args.Keys() {
		if !slices.Contains(kinds, kind) {
			return args, errdefs.ErrNotImplemented.WithMessage("the simulated engine does not implement the filter " + kind)
		}
	}
	return args, nil
}

func (s *imageStore) serveList(w http.ResponseWriter, r *http.Request) {
	args, err := imageFilters(r, "label", "reference")
	if err != nil {
		writeImageError(w, err)
		return
	}
	list := []image.Summary{}
	for _, img := range s.list() {
		if args.MatchKVList("label", img.Labels) && img.matchesReference(args.Get("reference")) {
			list = append(list, img.summary())
		}
	}
	writeJSON(w, http.StatusOK, list)
}

// matchesReference reports whether a tag of the image, or the repository of a tag, matches one of the patterns.
func (img Image) matchesReference(patterns []string) bool {
	for _, pattern := range patterns {
		for _, tag := range img.Tags {
			isTag, _ := path.Match(pattern, tag)
			isRepository, _ := path.Match(pattern, imageRepository(tag))
			if isTag || isRepository {
				return true
			}
		}
	}
	return len(patterns) == 0
}

// summary returns the image's entry in a list of images.
func (img Image) summary() image.Summary {
	return image.Summary{
		ID:          img.ID,
		RepoTags:    append([]string{}, img.Tags...),
		RepoDigests: append([]string{}, img.Digests...),
		Labels:      img.Labels,
		Created:     img.Created.Unix(),
		Size:        img.size(),
		SharedSize:  -1,
		Containers:  -1,
	}
}

func (s *imageStore) serveInspect(w http.ResponseWriter, r *http.Request) {
	img, err := s.imageInPath(r, "json")
	if err != nil {
		writeImageError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, map[string]any{
		"Id":           img.ID,
		"RepoTags":     append([]string{}, img.Tags...),
		"RepoDigests":  append([]string{}, img.Digests...),
		"Created":      img.Created.UTC().Format(time.RFC3339Nano),
		"Config":       img.defaults(),
		"Architecture": img.architecture,
		"Os":           "linux",
		"Size":         img.size(),
		"RootFS":       image.RootFS{Type: "layers", Layers: img.layerDigests()},
		"Metadata":     image.Metadata{LastTagTime: img.Tagged},
	})
}

func (s *imageStore) serveTag(w http.ResponseWriter, r *http.Request) {
	img, err := s.imageInPath(r, "tag")
	if err != nil {
		writeImageError(w, err)
		return
	}
	name, err := imageNameFrom(r.URL.Query().Get("repo"), r.URL.Query().Get("tag"))
	if err != nil {
		writeImageError(w, err)
		return
	}
	if _, hasDigest := name.(reference.Digested); hasDigest {
		writeError(w, http.StatusBadRequest, "cannot import digest reference")
		return
	}
	s.tag(img, reference.FamiliarString(name))
	w.WriteHeader(http.StatusCreated)
}

// tag moves a tag to an image, and records the time.
func (s *imageStore) tag(img Image, name string) {
	img.Tags = []string{name}
	img.Digests = nil
	img.Tagged = time.Now()
	s.add(img)
	s.publish(events.ActionTag, img.ID, name)
}
