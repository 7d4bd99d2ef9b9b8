// Package features lists the daemon's feature modules, such as volumes, builds and alerts. To register a new
// module, add one line to the function All.
package features

import (
	"context"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/internal/archive"
	"github.com/shoal-cluster/shoal/service/backups"
	"github.com/shoal-cluster/shoal/service/control/auditapi"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/images/buildapi"
	"github.com/shoal-cluster/shoal/service/images/imagecopies"
	"github.com/shoal-cluster/shoal/service/migration"
	"github.com/shoal-cluster/shoal/service/networks/floatingip"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/nodes/alert"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/nodes/forecast"
	"github.com/shoal-cluster/shoal/service/nodes/maintenance"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/policy/facts"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/contentapi"
	"github.com/shoal-cluster/shoal/service/stacks/deployapi"
	"github.com/shoal-cluster/shoal/service/stacks/executor"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
	"github.com/shoal-cluster/shoal/service/stacks/hookapi"
	"github.com/shoal-cluster/shoal/service/stacks/pointapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
	"github.com/shoal-cluster/shoal/service/stacks/removeapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// Parts holds the manager components, such as the volume controller and the certificate manager, that the
// background jobs of feature modules need in addition to the object that implements the cluster API
// (Control).
type Parts struct {
	NodeID       string
	Volumes      *volumes.Controller
	ImageCopies  *imagecopies.Controller
	Content      *contentapi.Replica
	Domains      *routeapi.Hosts
	Certificates *acme.Manager
	Publisher    *acme.Publisher
	AuditKeeper  *audit.Keeper
	AuditSender  *audit.Sender
	Git          gitapi.Leader
	// Deployments serves the deployments that the leader runs.
	Deployments executor.Host
	// Links asks nodes which IP addresses are already in use on their local networks.
	Links floatingip.Links
	// Disks returns the file systems of the nodes that answer, by node ID.
	Disks func(context.Context) map[string]api.FileSystem
	// Partitioned reports whether so many nodes have stopped responding that the likely cause is the leader's
	// own network connection.
	Partitioned func() bool
	Log         *zap.Logger
}

// All returns all of the daemon's feature modules, such as volumes, builds and alerts. It only passes the
// given manager components to the modules, and does not call those components.
func All(p Parts) feature.List {
	p.Git.Registries = newRegistries
	return feature.List{
		clusterapi.Feature(p.Partitioned),
		clusterapi.AccessFeature(),
		clusterapi.FloatingIPFeature(p.Links, p.NodeID, p.Log),
		auditapi.Feature(p.AuditKeeper, p.AuditSender),
		serviceapi.Feature(newRegistries),
		networkapi.Feature(),
		routeapi.Feature(p.Domains, p.Certificates, p.Publisher),
		secrets.Feature(),
		contentapi.Feature(p.Content),
		volumeapi.Feature(p.Volumes),
		backups.Feature(archive.Open, p.NodeID, newRegistries),
		admission.Feature(),
		buildapi.Feature(),
		imagecopies.Feature(p.ImageCopies),
		releaseapi.Feature(),
		removeapi.Feature(),
		pointapi.Feature(),
		deployapi.Feature(p.Deployments, backups.Sources(archive.Open, p.NodeID)),
		variableapi.Feature(),
		gitapi.Feature(p.Git),
		hookapi.Feature(newRegistries),
		alert.Feature(p.Disks),
		maintenance.Feature(),
		forecast.Feature(),
		migration.Feature(),
	}
}

// Endpoints returns the API endpoint handlers of all feature modules. The handlers can be created without a
// manager's components.
func Endpoints() []feature.Handler { return All(Parts{}).Endpoints() }

func newRegistries() serviceapi.Registries { return facts.New() }
