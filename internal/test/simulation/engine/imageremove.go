package engine

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/image"
)

// serveRemove answers DELETE /images/NAME.
func (s *imageStore) serveRemove(w http.ResponseWriter, r *http.Request) {
	removed, err := s.remove(r.PathValue("name"), imageOption(r, "force"))
	if err != nil {
		writeImageError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, removed)
}

// remove removes a name, and its image if no other name is left. If ref is an ID, it removes the image with all names.
// Unlike Docker, it never removes the image of a stopped container, even with force.
func (s *imageStore) remove(ref string, force bool) ([]image.DeleteResponse, error) {
	img, ok := s.find(ref)
	if !ok {
		return nil, errNoSuchImage(ref)
	}
	isInUse := s.cfg.InUse(img.ID)
	if name := shortImageName(ref); slices.Contains(img.names(), name) {
		if isInUse && img.hasSingleReference() && !force {
			return nil, imageConflict("unable to remove repository reference %q (must force) - a container is using its referenced image %s",
				ref, img.shortID())
		}
		names := img.namesRemovedWith(name)
		return s.forget(img.ID, names, len(names) == len(img.names()) && !isInUse), nil
	}
	if isInUse {
		return nil, imageConflict("unable to delete %s (cannot be forced) - image is being used by a container", img.shortID())
	}
	if !img.hasSingleReference() && !force {
		return nil, imageConflict("unable to delete %s (must be forced) - image is referenced in multiple repositories", img.shortID())
	}
	return s.forget(img.ID, img.names(), true), nil
}

func imageConflict(format string, args ...any) error {
	return errdefs.ErrConflict.WithMessage("conflict: " + fmt.Sprintf(format, args...))
}

// forget removes names of an image and, if withImage is set, the image itself.
func (s *imageStore) forget(id string, names []string, withImage bool) []image.DeleteResponse {
	s.mu.Lock()
	maps.DeleteFunc(s.names, func(name, named string) bool { return named == id && (withImage || slices.Contains(names, name)) })
	if withImage {
		delete(s.images, id)
	}
	s.mu.Unlock()

	var removed []image.DeleteResponse
	for _, name := range names {
		removed = append(removed, image.DeleteResponse{Untagged: name})
		s.publish(events.ActionUnTag, id, id)
	}
	if withImage {
		removed = append(removed, image.DeleteResponse{Deleted: id})
		s.publish(events.ActionDelete, id, id)
	}
	return removed
}

// hasSingleReference reports whether the image has at most one tag, and all its names are in one repository.
func (img Image) hasSingleReference() bool {
	names := img.names()
	isElsewhere := func(name string) bool { return imageRepository(name) != imageRepository(names[0]) }
	return len(img.Tags) <= 1 && !slices.ContainsFunc(names, isElsewhere)
}

// namesRemovedWith returns name and, if name is the image's last tag in its repository, the digests of that repository.
func (img Image) namesRemovedWith(name string) []string {
	isElsewhere := func(other string) bool { return imageRepository(other) != imageRepository(name) }
	tags := slices.DeleteFunc(slices.Clone(img.Tags), isElsewhere)
	if !slices.Equal(tags, []string{name}) {
		return []string{name}
	}
	return slices.DeleteFunc(img.names(), isElsewhere)
}

func (img Image) shortID() string {
	id := strings.TrimPrefix(img.ID, "sha256:")
	return id[:min(len(id), 12)]
}

// imageRepository returns a name without its tag or digest.
func imageRepository(name string) string {
	named, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return name
	}
	return reference.FamiliarName(named)
}

// servePrune answers POST /images/prune. It removes unused images without a tag, or all unused images for dangling=false.
func (s *imageStore) servePrune(w http.ResponseWriter, r *http.Request) {
	args, err := imageFilters(r, "dangling", "label")
	if err != nil {
		writeImageError(w, err)
		return
	}
	onlyDangling, err := args.GetBoolOrDefault("dangling", true)
	if err != nil {
		writeError(w, http.StatusBadRequest, "%v", err)
		return
	}
	var report image.PruneReport
	for _, img := range s.list() {
		isKept := onlyDangling && len(img.Tags) > 0 || !args.MatchKVList("label", img.Labels) || s.cfg.InUse(img.ID)
		if !isKept {
			report.ImagesDeleted = append(report.ImagesDeleted, s.forget(img.ID, img.names(), true)...)
			report.SpaceReclaimed += uint64(img.size())
		}
	}
	writeJSON(w, http.StatusOK, report)
}
