package forecast

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// longOutage is the downtime above which a forecast is a warning.
const longOutage = time.Minute

// consider keeps the outcome of a node's loss if the stack uses the node.
func (s *stack) consider(o *outcome) {
	if _, usesNode := s.exposure[o.nodeID]; !usesNode {
		return
	}
	delete(s.exposure, o.nodeID)
	s.checked = append(s.checked, o.evaluate(s))
}

// evaluate says what the loss of the node means for a stack.
func (o *outcome) evaluate(s *stack) endpoint.Forecast {
	f := endpoint.Forecast{
		Node:        o.survey.Nodes.Name(o.nodeID),
		Level:       endpoint.LevelOK,
		LosesQuorum: o.isNeededForQuorum(o.nodeID),
		Losses:      slices.Concat(o.lostVolumes(s), o.lostLocalData(s)),
	}
	var down, reduced []*api.Service
	for _, svc := range s.services {
		e := cmp.Or(o.effects[svc.ID], &effect{})
		if e.downtime > f.Downtime {
			f.Downtime, f.Down, down = e.downtime, nil, nil
		}
		if e.downtime == f.Downtime && e.downtime > 0 {
			f.Down, down = append(f.Down, svc.Spec.Name), append(down, svc)
		}
		if e.missing > 0 {
			f.MissingReplicas += e.missing
			reduced = append(reduced, svc)
		}
	}
	if f.Downtime <= longOutage && len(reduced) > 0 {
		f.Advice = o.advise(s, reduced)
	} else if len(down) > 0 {
		f.Advice = o.advise(s, down)
	}
	if local := o.lostLocalData(s); len(local) > 0 && f.Downtime <= longOutage {
		f.Advice = fmt.Sprintf("keep the files of %s in a named volume with the label %s=2", local[0].Data, api.CopiesLabel)
	}
	losesAll := slices.ContainsFunc(f.Losses, func(loss endpoint.DataLoss) bool { return loss.All })
	// The owner of a single server knows that everything depends on it.
	if (f.Downtime > longOutage || f.MissingReplicas > 0 || losesAll) && o.view.Nodes.Len() > 1 {
		f.Level = endpoint.LevelWarn
	}
	if f.Downtime == forever {
		f.Downtime, f.StaysDown = 0, true
	}
	return f
}

// lostVolumes returns what the stack's volumes and host paths would lose.
func (o *outcome) lostVolumes(s *stack) (losses []endpoint.DataLoss) {
	for _, u := range s.volumes {
		if u.Home != o.nodeID || !u.Created || u.Content.Digest != "" {
			continue
		}
		g := volumes.GroupOf(u)
		replica, hasReplica := u.CopyOn(o.survey.Failover.BestCopy(g))
		loss := endpoint.DataLoss{Data: describeData(u), All: !hasReplica}
		if hasReplica {
			loss.Writes = max(volumes.Lag(replica, o.now), time.Second) // Even an idle volume is replicated asynchronously.
		} else {
			loss.Writes = volumeapi.ContinuousLag(o.view, o.survey, u, o.now)
		}
		if hasReplica && !replica.Continuous {
			loss.Writes = max(loss.Writes, g.Settings().CopyEvery) // The node may die just before the next transfer.
		}
		losses = append(losses, loss)
	}
	return losses
}

// lostLocalData returns the data without a home node that the stack's tasks write on the lost node.
func (o *outcome) lostLocalData(s *stack) (losses []endpoint.DataLoss) {
	for t := range o.view.Tasks.By(store.ByNode, o.nodeID) {
		i := slices.IndexFunc(s.services, func(svc *api.Service) bool { return svc.ID == t.ServiceID })
		if i < 0 || !t.Expected() || api.Global(s.services[i].Spec.Mode) {
			continue
		}
		for _, name := range volumeapi.LocalData(o.view, withoutLogs(s.services[i]), t.Slot) {
			losses = append(losses, endpoint.DataLoss{Data: name, All: true})
		}
	}
	slices.SortFunc(losses, func(a, b endpoint.DataLoss) int { return cmp.Compare(a.Data, b.Data) })
	return slices.Compact(losses)
}

// withoutLogs returns a copy of a service without its mounts for logs, whose loss harms no application.
func withoutLogs(svc *api.Service) *api.Service {
	next := *svc
	next.Spec = specs.Copy(svc.Spec)
	if c := next.Spec.TaskTemplate.ContainerSpec; c != nil {
		c.Mounts = slices.DeleteFunc(slices.Clone(c.Mounts), func(m mount.Mount) bool {
			return api.VolumeMount{Type: api.DataHostPath, Target: m.Target}.HoldsLogs(nil)
		})
	}
	return &next
}

// compareHarm is positive if a is worse than b. Of two equal forecasts, the node whose name sorts first is the worse one.
func compareHarm(a, b endpoint.Forecast) int {
	return cmp.Or(slices.Compare(harm(a), harm(b)), cmp.Compare(b.Node, a.Node))
}

// harm returns the measures of a forecast, the most important one first.
func harm(f endpoint.Forecast) []int64 {
	var isWarning, whole, writes int64
	if f.Level == endpoint.LevelWarn {
		isWarning = 1
	}
	if f.StaysDown {
		f.Downtime = forever
	}
	for _, loss := range f.Losses {
		writes = max(writes, int64(loss.Writes))
		if loss.All {
			whole++
		}
	}
	return []int64{isWarning, int64(f.Downtime), whole, writes, int64(f.MissingReplicas), int64(len(f.Down))}
}
