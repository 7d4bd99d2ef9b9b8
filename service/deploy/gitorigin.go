package deploy

import (
	"path"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// GitOrigin returns the origin that a checkout has for a stack that deploys from git.
func GitOrigin(spec api.GitSpec) api.Origin {
	dir := path.Join(".", spec.Path)
	if len(spec.Files) > 0 {
		dir = path.Join(dir, path.Dir(spec.Files[0]))
	}
	return api.Origin{Repository: repositoryName(spec.URL), Path: dir}
}
