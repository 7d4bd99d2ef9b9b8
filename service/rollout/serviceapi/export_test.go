package serviceapi

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

// These variables export internal names to the tests in the external test package.
var (
	CheckTimeout  = checkTimeout
	DockerService = dockerService
	DockerTask    = dockerTask
	HandlePull    = Pull
	Reask         = maxRechecks
)

// UpdateImage gives a service an image as an automatic update does.
func UpdateImage(ctx context.Context, by *control.Control, s *api.Service, image string, skipped []string) error {
	return changeService(ctx, by, imageChange(s, image, skipped))
}
