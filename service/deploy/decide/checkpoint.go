package decide

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Checkpoint is what a deployment stores about itself.
type Checkpoint struct {
	Deployment, Revert Start
	// Failure is set once the deployment has failed. It is stored before anything is reverted, because the services do
	// not show the failure afterwards.
	Failure *api.DeploymentError `json:",omitempty"`
	Target  RevertTarget         `json:",omitzero"`
	Data    DataProgress         `json:",omitzero"`
}

// Start describes the stack before the first write of a deployment.
type Start struct {
	Recorded bool `json:",omitempty"`
	// TaskVersion is the highest version of a task. A task with a higher version has changed during the deployment.
	TaskVersion uint64 `json:",omitempty"`
	// Changing has the objects that the deployment changes or removes; see ObjectKey.
	Changing  []string        `json:",omitempty"`
	Takeovers []SavedTakeover `json:",omitempty"`
	// Staying names the existing services that the deployment does not remove.
	Staying []string `json:",omitempty"`
	// Unplaced has the number of replicas that no node had accepted, by the service's ID.
	Unplaced map[string]int `json:",omitempty"`
}

// DataProgress is the part of a checkpoint that is about replacing a stack's data.
type DataProgress struct {
	// IsPrepared is set before the first service is stopped.
	IsPrepared bool `json:",omitempty"`
	// IsSaved is set before any data is replaced. A later attempt to save the present data would save the wrong data.
	IsSaved    bool `json:",omitempty"`
	IsReplaced bool `json:",omitempty"`
}

// wasRemovedByUser reports whether a service that does not exist was removed by someone else during the deployment.
func (c *Checkpoint) wasRemovedByUser(service string) bool {
	// A revert removes a service in order to create it in another mode.
	isRecreated := slices.Contains(c.Revert.Changing, ObjectKey(api.KindService, service)) && !slices.Contains(c.Revert.Staying, service)
	return slices.Contains(c.Deployment.Staying, service) && !isRecreated
}

// SavedTakeover is a takeover in a checkpoint. A later plan would not find it, because its old service is stopped.
type SavedTakeover struct {
	Old    swarm.Service
	Data   string
	Remove bool
	// By has the services that take over, as they were before. A new service has only its name.
	By []swarm.Service
}

// ObjectKey identifies an object in Start.Changing.
func ObjectKey(kind api.Kind, name string) string { return string(kind) + " " + name }

// EarlierStep returns the rollout with which an earlier run of the deployment has updated a service, or "". Sending the
// update again would repeat a migration, or an update that the cluster has rolled back.
//
// Comparing the specs would not tell, because the leader may store a spec in another form than it was sent.
func (c *Checkpoint) EarlierStep(deploymentID string, rollouts api.Rollouts) string {
	since := rollouts.FromRelease(deploymentID)
	// The stop for replacing the data is not the service's step, which still has to start the service.
	if c.Data.IsReplaced && len(since) > 0 && since[0].Kind == api.RolloutStop {
		since = since[1:].FromRelease(deploymentID)
	}
	if len(since) == 0 {
		return ""
	}
	// The deployment has then undone the step because of a failed takeover, whose failure it did not get to record.
	isUndone := slices.ContainsFunc(since[1:], func(r api.Rollout) bool { return r.Release == deploymentID && r.Kind != api.RolloutRollback })
	if isUndone {
		return ""
	}
	return since[0].ID
}

// WasStackRemoved reports whether a user has removed all services during the deployment, given those that exist now.
// "docker stack rm" does that without superseding the deployment.
func (c *Checkpoint) WasStackRemoved(services []api.ServiceWithReason) bool {
	return len(services) == 0 && slices.ContainsFunc(c.Deployment.Staying, c.wasRemovedByUser)
}

// IsChanged reports whether the revert of the deployment must consider an object.
func (c *Checkpoint) IsChanged(kind api.Kind, name string) bool {
	return c.Target.IsWholeStack || slices.Contains(c.Deployment.Changing, ObjectKey(kind, name))
}
