package alert

import (
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
)

// kindVolume is the alert kind for volume data that is missing, cannot be read, or has diverged between nodes.
const kindVolume = "volume"

// replicaGrace delays the alert about a missing volume replica. It is longer than the time after which
// another node takes over a volume replica whose node is down.
const replicaGrace = 20 * time.Minute

// haReplicaGrace replaces replicaGrace for a highly available volume. It is longer than a reboot.
const haReplicaGrace = 5 * time.Minute

// lagGrace delays the alert about replication lag, because a burst of writes or a returning node causes lag for a moment.
const lagGrace = time.Minute

func (f facts) volumeConditions(v api.VolumeStatus) (all []condition) {
	inspect := "volume inspect --pretty " + v.Name
	all = f.backupConditions(v)
	switch {
	case v.State == api.VolumeStateConflict:
		all = append(all, condition{Alert: alert(kindVolume, v.Name, "volume "+v.Name+" has conflicting data, and a user must "+
			"choose which data to keep", v.Problem, inspect)})
	case v.State == api.VolumeStateMissing && (len(v.Services) > 0 || len(v.Copies) > 0):
		all = append(all, condition{Alert: alert(kindVolume, v.Name, "volume "+v.Name+" has lost its data", v.Problem, inspect)})
	case v.Failover != nil && len(v.Services) > 0:
		all = append(all, offerCondition(v, inspect))
	}
	all = append(all, replicationConditions(v, inspect)...)
	if has := health.UsableCopies(v); v.Node != "" && v.Problem == "" && has < v.WantedCopies {
		reason := fmt.Sprintf("the volume should be stored on %d nodes, but is available on only %d", v.WantedCopies, has)
		grace := replicaGrace
		if v.HA {
			grace = haReplicaGrace
		}
		all = append(all, condition{Alert: alert(kindVolume, v.Name, "a replica of volume "+v.Name+" is missing", reason, inspect), grace: grace})
	}
	switch at := v.FailedOverAt; {
	case v.Operation != nil && v.Problem != "":
		all = append(all, condition{Alert: alert(kindFailover, v.Name, "the data of volume "+v.Name+" cannot be transferred to node "+
			v.Node, v.Problem, inspect), grace: nodeGrace})
	// The failover alert also stays open while a former home node still has volume data that no user has reviewed.
	case !at.IsZero() && (len(v.Former) > 0 || f.now.Sub(at) < failoverShown):
		c := condition{Alert: alert(kindFailover, v.Name, "volume "+v.Name+" has failed over to "+v.Node, v.Notice, inspect), happened: at}
		c.Occasion, c.lingers = at.UTC().Format(time.RFC3339Nano), f.now.Sub(at) >= failoverShown
		all = append(all, c)
	}
	return all
}

// offerCondition asks a user to decide on the failover of a volume whose home node is down.
func offerCondition(v api.VolumeStatus, inspect string) condition {
	summary := "volume " + v.Name + " is not available, and does not fail over automatically"
	offer := v.Failover
	reason := fmt.Sprintf("wait for node %s, or run %q, which continues on %s and loses %s", v.Node, offer.Command, offer.Node, offer.Loss)
	return condition{Alert: alert(kindVolume, v.Name, summary, reason, inspect), grace: waitGrace}
}

// replicationConditions returns at most one condition, because the alerts about a volume's transfers share a key.
func replicationConditions(v api.VolumeStatus, inspect string) []condition {
	if lag := health.LagProblem(v); lag != "" {
		return []condition{{Alert: alert(kindCopy, v.Name, "the replication of volume "+v.Name+" lags behind", lag, inspect), grace: lagGrace}}
	}
	for _, c := range v.Copies {
		if c.Problem != "" {
			failed := alert(kindCopy, v.Name, "volume "+v.Name+" cannot be replicated to node "+c.Node, c.Problem, inspect)
			return []condition{{Alert: failed, grace: copyGrace}}
		}
	}
	return nil
}

// hungGrace delays the alert about a hung mount, because a disk may be spinning up, or a file server restarting.
const hungGrace = time.Minute

func (f facts) hungMountConditions(n *api.Node) (all []condition) {
	if n.Status.State != swarm.NodeStateReady {
		return nil
	}
	for _, name := range n.HungMounts {
		node := control.NodeName(f.view, n.ID)
		hung := alert(kindVolume, name+" on "+node, api.DescribeHungMount(name, node), api.HungMountRemedy, "volume ls")
		c := condition{Alert: hung, grace: hungGrace}
		if v, ok := f.view.Volumes.One(store.ByName, name); ok {
			c.stacks = []string{v.Labels[api.StackLabel]}
		}
		all = append(all, c)
	}
	return all
}
