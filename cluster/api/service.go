package api

import (
	"cmp"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// StackLabel names the stack that an object belongs to. Docker's client sets it.
const StackLabel = "com.docker.stack.namespace"

// Service holds the service spec that the user requested and the resources that were allocated for it.
type Service struct {
	Meta
	Spec     swarm.ServiceSpec
	Previous *swarm.ServiceSpec // the spec to roll back to; nil before the first update
	// Revision is the ID of the revision that the service's tasks should run. It changes only for spec
	// changes that a running task cannot adopt in place. Scaling does not change it.
	Revision         string
	PreviousRevision string
	Endpoint         swarm.Endpoint // allocated ports and VIPs
	// Rollouts holds the current rollout and the few before it.
	Rollouts Rollouts `json:",omitempty"`
	// UpdateStatus and UpdateReason are derived from the current rollout by SetRollouts.
	UpdateStatus *swarm.UpdateStatus
	UpdateReason *Reason `json:",omitempty"`
	JobStatus    *swarm.JobStatus
	Schedule     *Schedule    `json:",omitempty"` // nil if the service does not run on a schedule
	RegistryAuth secret.Value // the X-Registry-Auth header as the client sent it; "" if there was none
	// Unchanged is set if the last update of the service did not change its spec. API clients are then shown
	// the current spec as the previous spec, but a rollback still restores the spec in the Previous field.
	Unchanged bool `json:",omitempty"`
	// TopNetworks is set if the client listed the networks in ServiceSpec.Networks, and therefore expects to
	// read them back from that field. The stored Spec has the networks only in the task template.
	TopNetworks bool `json:",omitempty"`
	// WroteTraefik is set if the user set the label shoal.http=traefik. Otherwise the managers added the
	// label, and it should be hidden from clients that compare the service with their Compose file.
	WroteTraefik bool `json:",omitempty"`
	// Maintenance is set by "shoal http maintenance on". It is not part of the spec, so deployments and rollbacks keep it.
	Maintenance *HTTPMaintenance `json:",omitempty"`
	// Scaled is the autoscaler's most recent change to the number of replicas, or nil if it has made no change.
	Scaled *ScaleStep `json:",omitempty"`
	// FileReplicas is the number of replicas that the most recently deployed Compose file specified for an
	// autoscaled service. It is 0 if that number is unknown.
	FileReplicas uint64 `json:",omitempty"`
	// Problems lists the policy rules that the service violates, for policies that produce a warning instead
	// of rejecting the service.
	Problems []PolicyProblem `json:",omitempty"`
	// Requester is the caller who last changed the spec, not counting changes to the number of replicas. It
	// is nil if that caller is unknown.
	Requester         *Requester `json:",omitempty"`
	PreviousRequester *Requester `json:",omitempty"` // the caller who requested the spec in Previous
	// RegistryAuths maps each registry to the credentials that were given for it. RegistryAuth holds the
	// credentials for the image in the spec.
	RegistryAuths map[string]secret.Value `json:",omitempty"`
	// Listened lists the TCP ports on which the service's last tasks accepted connections. It is kept while
	// the service has no tasks.
	Listened []uint16 `json:",omitempty"`
	// CanaryBase is set on a canary to the task spec that the original service had when the canary was
	// created. It is nil for services that are not canaries, and if that spec is unknown.
	CanaryBase *swarm.TaskSpec `json:",omitempty"`
	// CanaryBaseLabels has the labels of PartTasks that the original service had at that time. It is nil if they
	// are unknown.
	CanaryBaseLabels map[string]string `json:",omitzero"`
	// CanaryBaseRollout is the ID of the rollout that the original service had when the canary got its present revision.
	// All later rollouts belong to the canary's trial. It is "" if there was none.
	CanaryBaseRollout string `json:",omitempty"`
	// PromotedCanary is the ID of the canary's revision that was last promoted to this service.
	PromotedCanary string `json:",omitempty"`
	// Followed holds the state of automatic image updates. It is nil if the service does not use automatic
	// image updates, or if there is no state to record.
	Followed *Followed `json:",omitempty"`
	// RolledBackImages lists the images, each with its digest, that the service was rolled back from and has
	// not been given again since. The newest is last.
	RolledBackImages []string `json:",omitempty"`
	// Homes is only read by package migration.
	Homes []string `json:",omitempty"`
	// DataGroup is the VolumeSpec.Group of the service's data.
	DataGroup DataGroup `json:",omitzero"`
	// Hold is set while the service's tasks must not be updated to the current revision yet.
	Hold *Hold `json:",omitempty"`
	// AwaitsRestore keeps new tasks from starting while the restore of the cluster has not got to the service yet.
	AwaitsRestore bool `json:",omitempty"`
	// RestoredBy is the ID of the last restore of the stack that has written this service.
	RestoredBy string `json:",omitempty"`
	// Unprepared lists the IDs of revisions that never ran, because the command that had to run before their
	// rollout did not succeed.
	Unprepared []string `json:",omitempty"`
	// FailedRevisions lists the IDs of revisions whose last update has failed.
	FailedRevisions []string `json:",omitempty"`
	// RouteChange is set until an update has verified the new ports of the service's routes.
	RouteChange *RouteChange `json:",omitempty"`
	// PortChange is set until an update has verified the new targets of the service's published ports.
	PortChange *PortChange `json:",omitempty"`
	// RouteErrors is set while routes of the service answer most requests with a 5xx status.
	RouteErrors *RouteErrors `json:",omitempty"`
}

// Revision is a copy of a service's spec that never changes. It is stored once and tasks only
// refer to it, which keeps task records small.
type Revision struct {
	Meta
	ServiceID string
	Number    uint64 // the revision number within the service, starting at 1
	Spec      swarm.ServiceSpec
	// From is the number of the earlier service revision that this revision was derived from, and Changes
	// lists the differences between the two revisions. The differences are stored because the earlier
	// revision may be deleted.
	From    uint64   `json:",omitempty"`
	Changes []string `json:",omitempty"`
	// Like is the ID of the earliest revision that differs from this revision only in placement, or "" if
	// this revision is the earliest. The revision that Like refers to may have been deleted.
	Like string `json:",omitempty"`
	// Images lists the images that the spec's image name resolved to, if the name has no digest.
	Images ImageSet `json:",omitzero"`
	// OneOff is set if the revision belongs to a one-off task. Such a revision has no number and is not part
	// of the service's revision history.
	OneOff OneOffKind `json:",omitempty"`
	// Scope and GuardedImages record the access restrictions of the caller who wrote this spec. A rollback to
	// this revision restores them.
	Scope         *Scope `json:",omitempty"`
	GuardedImages bool   `json:",omitempty"`
	// ImageAuthor is the caller who chose the spec's image; see Requester.ImageAuthor.
	ImageAuthor *ImageAuthor `json:",omitempty"`
	// Adopted has the settings with which the service left this revision, and until then those in Spec. It is nil if
	// they are unknown. Only a rollback to this revision reads them.
	Adopted *AdoptedSettings `json:",omitempty"`
}

// SameExceptPlacement reports whether two revisions of a service differ only in where
// their tasks are placed.
func (r *Revision) SameExceptPlacement(o *Revision) bool { return r.First() == o.First() }

// First returns the ID of the earliest revision that differs from this revision only in placement.
func (r *Revision) First() string { return cmp.Or(r.Like, r.ID) }

// Kind implements Object.
func (*Service) Kind() Kind { return KindService }

// Kind implements Object.
func (*Revision) Kind() Kind { return KindRevision }
