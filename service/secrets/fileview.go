package secrets

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Secret is Docker's secret object, extended with version information if the secret has had more than one version.
type Secret struct {
	swarm.Secret
	Shoal *FileVersion `json:",omitempty"`
}

// ConfigFile is Docker's config object, extended with version information if the config has had more than one
// version.
type ConfigFile struct {
	swarm.Config
	Shoal *FileVersion `json:",omitempty"`
}

// FileVersion identifies one version among the secrets or configs with the same name.
type FileVersion struct {
	Version uint64
	Retired bool // another version has replaced this version
}

func dockerSecret(f *api.File) Secret {
	spec := shownSpec(f)
	return Secret{
		Secret: swarm.Secret{ID: f.ID, Meta: f.Docker(), Spec: swarm.SecretSpec{Annotations: spec.Annotations, Templating: spec.Templating}},
		Shoal:  fileVersion(f),
	}
}

func dockerConfig(v *store.View, f *api.File) ConfigFile {
	spec := shownSpec(f)
	spec.Data = fileData(v, f)
	return ConfigFile{Config: swarm.Config{ID: f.ID, Meta: f.Docker(), Spec: spec}, Shoal: fileVersion(f)}
}

func shownSpec(f *api.File) swarm.ConfigSpec {
	spec := f.Spec
	spec.Name = shownName(f)
	return spec
}

func fileVersion(f *api.File) *FileVersion {
	if f.Number == 1 && !f.Retired {
		return nil
	}
	return &FileVersion{Version: f.Number, Retired: f.Retired}
}

// shownName returns the name of a secret or config as clients see it. Old versions are shown as NAME@VERSION,
// because clients expect names to be unique.
func shownName(f *api.File) string {
	if f.Retired {
		return fmt.Sprintf("%s@%d", f.Spec.Name, f.Number)
	}
	return f.Spec.Name
}

func fileData(v *store.View, f *api.File) []byte {
	// No chunk can be missing: a secret or config is written together with its last chunk and removed
	// together with all its chunks.
	data, _ := f.Join(v.Chunks.Get)
	return data
}

// findFile looks up a secret or config by ID, name or ID prefix. It also accepts NAME@2 for a specific
// version, whether current or old.
func findFile(v *store.View, kind api.Kind, ref string) (*api.File, error) {
	t := v.Files(kind)
	f, err := control.Find(t, kind, ref, func(yield func(*api.File) bool) {
		name, version, ok := strings.Cut(ref, "@")
		if !ok {
			t.By(store.ByName, ref)(yield)
			return
		}
		for f := range t.By(store.ByVersion, name) {
			if strconv.FormatUint(f.Number, 10) == version && !yield(f) {
				return
			}
		}
	})
	if err == nil && control.IsSystemFile(f) {
		return nil, control.NotFound(kind, ref)
	}
	return f, err
}
