package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// servePull answers POST /images/create.
func (s *imageStore) servePull(w http.ResponseWriter, r *http.Request) {
	name, err := imageNameFrom(r.URL.Query().Get("fromImage"), r.URL.Query().Get("tag"))
	if err != nil {
		writeImageError(w, err)
		return
	}
	progress := &imageProgress{w: w}
	if _, err := s.pull(r.Context(), name, loginOf(r), progress); err != nil {
		progress.fail(err)
	}
}

// imageNameFrom joins a repository with a tag or a digest, either of which the API passes as "tag".
func imageNameFrom(repository, tag string) (reference.Named, error) {
	switch {
	case strings.Contains(tag, ":"):
		repository += "@" + tag
	case tag != "":
		repository += ":" + tag
	}
	name, err := reference.ParseNormalizedNamed(repository)
	if err != nil {
		return nil, errdefs.ErrInvalidArgument.WithMessage(err.Error())
	}
	return reference.TagNameOnly(name), nil
}

// pull gets an image from its registry. It reports no progress before the registry has answered, which shoal relies on.
func (s *imageStore) pull(ctx context.Context, name reference.Named, login registry.AuthConfig, progress *imageProgress) (Image, error) {
	client := s.registryAt(reference.Domain(name), login)
	short := shortImageName(name.String())
	found, err := client.resolve(ctx, name)
	if errdefs.IsNotFound(err) {
		return Image{}, fmt.Errorf("manifest for %s not found: %w", short, err)
	}
	if err != nil {
		return Image{}, err
	}
	progress.status(tagOrDigest(name), "Pulling from "+reference.Path(name))

	img := found.image
	held := s.fillLayers(img)
	for i, descriptor := range found.layers {
		id := descriptor.Digest.Hex[:12]
		if i < held {
			progress.status(id, "Already exists")
			continue
		}
		if err := spendImageTime(ctx, s.times.pullLayer); err != nil {
			return Image{}, err
		}
		if img.layers[i].data, err = client.blob(ctx, name, descriptor.Digest); err != nil {
			return Image{}, err
		}
		// The simulated registry's layers are not compressed, so their digests are their diff IDs.
		if contentDigest(img.layers[i].data) != img.layers[i].digest {
			return Image{}, errors.New("filesystem layer verification failed for digest " + descriptor.Digest.String())
		}
		progress.status(id, "Pull complete")
	}

	result := "Downloaded newer image"
	if before, ok := s.find(short); ok && before.ID == img.ID {
		result = "Image is up to date"
	}
	img.Digests = []string{reference.FamiliarName(name) + "@" + found.descriptor.Digest.String()}
	if _, isPinned := name.(reference.Digested); !isPinned {
		img.Tags = []string{short}
	}
	s.add(img)
	s.publish(events.ActionPull, short, reference.FamiliarName(name))
	progress.status("", "Digest: "+found.descriptor.Digest.String())
	progress.status("", "Status: "+result+" for "+short)
	return img, nil
}

// serveDistribution answers GET /distribution/NAME/json.
func (s *imageStore) serveDistribution(w http.ResponseWriter, r *http.Request) {
	name, err := imageNameFrom(strings.TrimSuffix(r.PathValue("name"), "/json"), "")
	if err != nil {
		writeImageError(w, err)
		return
	}
	found, err := s.registryAt(reference.Domain(name), loginOf(r)).resolve(r.Context(), name)
	if err != nil {
		writeImageError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, map[string]any{
		"Descriptor": found.descriptor,
		"Platforms":  []v1.Platform{{OS: "linux", Architecture: found.image.architecture}},
	})
}

// serveLogin answers POST /auth.
func (s *imageStore) serveLogin(w http.ResponseWriter, r *http.Request) {
	var login registry.AuthConfig
	if err := json.NewDecoder(r.Body).Decode(&login); err != nil {
		writeError(w, http.StatusBadRequest, "invalid JSON: %v", err)
		return
	}
	address := strings.TrimPrefix(strings.TrimPrefix(login.ServerAddress, "https://"), "http://")
	host, _, _ := strings.Cut(address, "/")
	if _, _, err := s.registryAt(host, login).get(r.Context(), ""); err != nil {
		writeImageError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, registry.AuthenticateOKBody{Status: "Login Succeeded"})
}
