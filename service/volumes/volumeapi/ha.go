package volumeapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// minHAManagers is the number of managers that keeps a quorum after the loss of any one host.
const minHAManagers = 3

// whyNotFenced names the service label that rules out fencing, and says what to do. It returns "" if there is none.
func whyNotFenced(labels map[string]string) string {
	if on, err := parse.Bool(labels[api.ExclusiveLabel]); err == nil && !on {
		return "it has " + api.ExclusiveLabel + "=false: remove that label"
	}
	if parse.IsTrue(labels[api.StayLabel]) {
		return "it has " + api.StayLabel + "=true: remove one of the two labels"
	}
	return ""
}

// refuseHAChange refuses to change api.HALabel on the volume alone, because only tasks that were created with the label
// are fenced. A label that no service gives the volume can be removed.
func refuseHAChange(u *volumes.Use, change api.VolumeChange) error {
	_, isAdded := change.AddLabels[api.HALabel]
	isInUse := slices.ContainsFunc(u.Users, func(s *api.Service) bool { return api.IsHA(u.Declared) && api.HAVolume(&s.Spec) != "" })
	if isAdded || isInUse && slices.Contains(change.RemoveLabels, api.HALabel) {
		return control.Invalid("label %s also changes the tasks that write the volume: "+
			"set it in the stack file, or with volume-label in --mount", api.HALabel)
	}
	return nil
}

// haWarningsOf warns about the highly available volumes of a service that the cluster cannot keep available.
func haWarningsOf(v *store.View, s *api.Service) (out []string) {
	var survey *volumes.Survey
	for _, m := range namedMounts(s) {
		if vol, stored := v.Volumes.One(store.ByName, m.Name); !api.IsHA(m.Labels) && (!stored || !api.IsHA(vol.Labels)) {
			continue
		}
		if survey == nil {
			survey = volumes.NewSurvey(v)
		}
		u := survey.Volume(m.Name)
		if u == nil {
			continue
		}
		u.Follow()
		for _, warning := range append(haWarnings(survey, u, s), survey.Nodes.LagWarnings(volumes.GroupOf(u))...) {
			out = append(out, "volume "+m.Source+": "+warning)
		}
		if every := m.Labels[api.CopyEveryLabel]; every != "" && api.IsHA(m.Labels) {
			out = append(out, fmt.Sprintf("volume %s: %s=%s has no effect, because %s replicates continuously",
				m.Source, api.CopyEveryLabel, every, api.HALabel))
		}
	}
	return out
}

// haWarnings says why a volume with api.HALabel is less available than the label promises. The messages are for the
// owner of the service reader, which may be nil; see serviceName.
func haWarnings(survey *volumes.Survey, u *volumes.Use, reader *api.Service) (out []string) {
	if !api.IsHA(u.Labels) || len(u.Users) == 0 {
		return nil
	}
	if u.State == api.VolumeShared {
		out = append(out, fmt.Sprintf("%s does not keep the writers on one node, because the volume has no home node: "+
			"if only one task may write at a time, add the service label %s=true", api.HALabel, api.ExclusiveLabel))
	}
	g := volumes.GroupOf(u)
	if managers := countManagers(survey.View()); managers < minHAManagers {
		out = append(out, fmt.Sprintf("%s lowers availability with fewer than %d managers, and the swarm has %d: "+
			"while any manager is down, the services that write the volume stop, and nothing fails over; "+
			"promote more nodes, or use %s=2 instead", api.HALabel, minHAManagers, managers, api.CopiesLabel))
	}
	if survey.Nodes.CountPossibleHomes(g) < 2 {
		out = append(out, api.HALabel+" cannot fail over, because the volume's services may run on only one node: "+
			"add a node, or loosen their placement constraints")
	}
	for _, member := range g {
		var unfenced []string
		for _, s := range member.Writers {
			// A stack file labels the volume for all its services, which a deployment updates one after the other.
			getsLabel := isOfSameStack(s, reader) && api.NeedsLease(&reader.Spec) && (api.IsHA(member.Labels) || mountsAsHA(reader, member.Name))
			if !api.NeedsLease(&s.Spec) && !getsLabel && !s.Settings().Stopped {
				unfenced = append(unfenced, serviceName(s, reader))
			}
		}
		if len(unfenced) > 0 {
			out = append(out, fmt.Sprintf("a failover may need a user's command, because %s can keep writing volume %s on a node that is cut off: "+
				"mount it read-only there, or with the volume label %s=true, or add the service label %s=true",
				strings.Join(slices.Compact(unfenced), " and "), member.Name,
				api.HALabel, api.ExclusiveLabel))
		}
	}
	return out
}

func isOfSameStack(s, reader *api.Service) bool {
	stack := s.Spec.Labels[api.StackLabel]
	return reader != nil && stack != "" && stack == reader.Spec.Labels[api.StackLabel]
}

func countManagers(v *store.View) (count int) {
	for n := range v.Only(nil).Nodes.All() {
		if n.Role == swarm.NodeRoleManager {
			count++
		}
	}
	return count
}

// mountsAsHA reports whether a service gives a volume api.HALabel, which the stored volume may not have yet.
func mountsAsHA(s *api.Service, volume string) bool {
	return slices.ContainsFunc(namedMounts(s), func(m api.VolumeMount) bool { return m.Name == volume && api.IsHA(m.Labels) })
}
