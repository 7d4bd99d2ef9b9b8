package backups

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Data from before a migration does not fit the code from after it. So a stack is read when it is not being deployed, and
// is read again if its services change before the state is saved. The other stacks are not affected.

const (
	// maxRounds is how often the data of a stack is saved if its services keep changing meanwhile.
	maxRounds = 3
	// deploymentTimeout limits how long a backup waits for deployments in total, so that one that hangs does not prevent backups.
	deploymentTimeout = 5 * time.Minute
	pollEvery         = 200 * time.Millisecond
)

// isTemporary reports whether a service belongs to a preview or to the copy of a verification, which no backup has.
func isTemporary(v *store.View, s *api.Service) bool {
	return isRehearsal(s) || v.Stack(s.Spec.Labels[api.StackLabel]).IsPreview()
}

// isRehearsal reports whether a service belongs to the temporary copy of a verification.
func isRehearsal(s *api.Service) bool { return s.Spec.Labels[api.VerificationLabel] != "" }

// deployedAs returns the name of a service's stack, or else the service's own name.
func deployedAs(s *api.Service) string { return cmp.Or(s.Spec.Labels[api.StackLabel], s.Spec.Name) }

// stackVersion is the code that a stack, or a service outside stacks, has at one time.
type stackVersion struct {
	revisions   map[string]string // by service ID
	isDeploying bool
}

// stackVersions has the versions of the stacks that belong in a backup, by the names of deployedAs.
type stackVersions map[string]stackVersion

func versionsOf(v *store.View) stackVersions {
	all := stackVersions{}
	isRestoring := isRestoringCluster(v)
	for s := range v.Services.All() {
		if isTemporary(v, s) {
			continue
		}
		name := deployedAs(s)
		if _, isKnown := all[name]; !isKnown {
			all[name] = stackVersion{revisions: map[string]string{}, isDeploying: isRestoring}
		}
		all[name].revisions[s.ID] = s.Revision
	}
	for _, stack := range deployingStacks(v) {
		all[stack] = stackVersion{revisions: all[stack].revisions, isDeploying: true}
	}
	return all
}

// deployingStacks returns the sorted names of the stacks in a backup that a deployment or a restore is changing. The name
// "" stands for the restore of the cluster.
func deployingStacks(v *store.View) (stacks []string) {
	isCopy := map[string]bool{}
	for r := range v.Restores.All() {
		isCopy[r.Status.Stack] = r.Verification != nil
		if r.Verification == nil && r.Status.Phase != api.RestoreEnded {
			stacks = append(stacks, r.Status.Stack)
		}
	}
	for stack := range v.Deployments.Keys(store.ByStack) {
		if !isCopy[stack] && !v.Stack(stack).IsPreview() && deployments.InProgress(v, stack) != nil {
			stacks = append(stacks, stack)
		}
	}
	slices.Sort(stacks)
	return slices.Compact(stacks)
}

// changedSince returns those of the named stacks that have changed since an earlier time, or were being deployed at either time.
func (now stackVersions) changedSince(before stackVersions, stacks []string) []string {
	return slices.DeleteFunc(slices.Clone(stacks), func(stack string) bool {
		was, is := before[stack], now[stack]
		return !was.isDeploying && !is.isDeploying && maps.Equal(was.revisions, is.revisions)
	})
}

// reading is the last attempt to save a volume.
type reading struct {
	volumes.Saved
	volume *volumes.Use
	// versions are from the time at which the attempt began.
	versions stackVersions
	round    int
}

// readings has what a backup has read so far, by volume name.
type readings map[string]reading

// stacksUsing returns the names, as of deployedAs, of all that own or use an application's data.
func stacksUsing(survey *volumes.Survey, app volumes.Application) []string {
	stacks := slices.Clone(app.Stacks)
	for _, name := range app.Volumes {
		for _, s := range survey.Volume(name).Users {
			stacks = append(stacks, deployedAs(s))
		}
	}
	slices.Sort(stacks)
	return slices.Compact(stacks)
}

// due returns the volumes to read now, which are always whole applications. An application that is being deployed is
// read only if the backup can wait no longer, and does not have its data yet.
func (read readings) due(survey *volumes.Survey, names []string, mayWait bool) (due []string) {
	now := versionsOf(survey.View())
	for _, app := range survey.Applications(names) {
		stacks := stacksUsing(survey, app)
		isDeploying := slices.ContainsFunc(stacks, func(stack string) bool { return now[stack].isDeploying })
		isDue := slices.ContainsFunc(app.Volumes, func(name string) bool {
			r, isRead := read[name]
			if !isRead {
				return !isDeploying || !mayWait
			}
			return !isDeploying && r.round < maxRounds && len(now.changedSince(r.versions, stacks)) > 0
		})
		if isDue {
			due = append(due, app.Volumes...)
		}
	}
	return due
}

// outdated returns the stacks whose data was not read with the code that they have now.
func (read readings) outdated(survey *volumes.Survey, names []string) (stacks []string) {
	now := versionsOf(survey.View())
	for _, app := range survey.Applications(names) {
		using := stacksUsing(survey, app)
		for _, name := range app.Volumes {
			stacks = append(stacks, now.changedSince(read[name].versions, using)...)
		}
	}
	return stacks
}

// saveStacks reads each stack as soon as it is not being deployed. It returns the inventory that it has read last.
func (s *saver) saveStacks(ctx context.Context, read readings) (inventory, error) {
	for {
		survey, err := s.surveyData(ctx)
		if err != nil {
			return inventory{}, err
		}
		found := takeInventory(survey)
		mayWait := s.waited < deploymentTimeout
		s.saveData(ctx, survey, read.due(survey, found.names, mayWait), read)
		deploying := deployingStacks(survey.View())
		if len(deploying) == 0 || !mayWait || ctx.Err() != nil {
			return found, ctx.Err()
		}
		s.awaitDeployment(ctx, deploying)
	}
}

// awaitDeployment waits until one of some stacks is no longer being deployed.
func (s *saver) awaitDeployment(ctx context.Context, stacks []string) {
	s.step("waiting for deployments to end", 0)
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, deploymentTimeout-s.waited)
	defer cancel()
	notify.Until(ctx, pollEvery, func() bool {
		deploying := deployingStacks(s.View())
		return slices.ContainsFunc(stacks, func(stack string) bool { return !slices.Contains(deploying, stack) })
	})
	s.waited += time.Since(began)
}
