package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// update runs the change function in a transaction, with an up-to-date record of which services and tasks use
// each volume (Survey). It stores the volumes that the function returns.
func update(ctx context.Context, c *control.Control, change func(*store.View, *volumes.Survey) (volumes.Group, error)) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		g, err := change(&tx.View, volumes.NewSurvey(&tx.View))
		for _, u := range g {
			if err == nil {
				err = u.Put(tx)
			}
		}
		return err
	})
}

// updateOrRehearse is like update, but stores nothing in a dry run.
func updateOrRehearse(
	ctx context.Context, c *control.Control, isDryRun bool, change func(*store.View, *volumes.Survey) (volumes.Group, error),
) error {
	if !isDryRun {
		return update(ctx, c, change)
	}
	v := c.View()
	_, err := change(v, volumes.NewSurvey(v))
	return err
}

// noDryRun is the error of a request that shares its type with requests that have a dry run.
func noDryRun(operation string) error {
	return control.Invalid("DryRun true: %s has no dry run, so nothing was done", operation)
}

// find looks up a volume that has a home node. Otherwise the error explains that the volume does not exist or
// why it has no home node.
func find(c *control.Control, survey *volumes.Survey, name string) (*volumes.Use, error) {
	v := c.Visible()
	if _, visible := v.Volumes.One(store.ByName, name); visible && survey.Volume(name) != nil {
		return survey.Volume(name), nil
	}
	for svc := range v.Services.By(store.ByVolume, name) {
		for _, m := range api.VolumeMounts(svc.ID, &svc.Spec, 1) {
			switch {
			case m.Name != name:
			case m.Homeless != "":
				return nil, refuse("volume %s has no home node, because %s", name, m.Homeless)
			default:
				return nil, refuse("volume %s has no home node: each node has its own volume of this name; "+
					"\"shoal volume update --home NODE %[1]s\" chooses the node with the data", name)
			}
		}
	}
	return nil, notFound(v, name)
}

// notFound returns the error for an unknown volume name, with a hint at what the user may have meant.
func notFound(v *store.View, name string) error {
	var all, meant []string
	err := control.NotFound(api.KindVolume, name)
	if isHostname(v, name) {
		return fmt.Errorf("%w: that is the name of a node; the volume name must come first", err)
	}
	svc, isService := v.Services.One(store.ByName, name)
	for vol := range v.Volumes.All() {
		if i := slices.IndexFunc(vol.Former, func(h api.FormerHome) bool { return h.Aside == name }); i >= 0 && name != "" {
			return fmt.Errorf(`%w: it is data that was set aside on node %s; "shoal volume undelete %s" makes it a cluster volume again, `+
				`and "shoal volume rm %[3]s" deletes it`, err, control.NodeName(v, vol.Former[i].NodeID), name)
		}
		if all = append(all, vol.Name); strings.HasSuffix(vol.Name, "_"+name) || isService && slices.Contains(vol.Services, svc.ID) {
			meant = append(meant, vol.Name)
		}
	}
	slices.Sort(all)
	slices.Sort(meant)
	if near := cmp.Or(strings.Join(meant[:min(len(meant), 3)], " or "), nearest.Word(name, all)); near != "" {
		return fmt.Errorf("%w; did you mean %s?", err, near)
	}
	return err
}

// checkIdle returns an error unless a volume is ready and has no operation in progress.
func checkIdle(u *volumes.Use) error {
	switch {
	case u.Operation != nil && u.Operation.Phase == api.PhaseArriving && u.Problem != "":
		return refuse("volume %s has not arrived at its new home: %s; %s", u.Name, u.Problem, stuckTransferAdvice(u.Name))
	case u.Operation != nil && u.Operation.Phase == api.PhaseArriving:
		return refuse("volume %s is arriving at its new home: try again in a moment", u.Name)
	case u.Operation != nil:
		return refuse("volume %s is %s: wait for that, or end it with \"shoal volume cancel %[1]s\"", u.Name, operationStates[u.Operation.Kind])
	case u.State == api.VolumeShared && u.IsHostPath():
		return refuse("%s has no home node, because %s is a network file system, a socket or a device", u.Name, u.HostPath)
	case u.State == api.VolumeShared:
		return refuse("volume %s needs no home node, and shoal does not replicate it: its volume driver manages where the data is stored", u.Name)
	case len(u.Conflict) > 0:
		return refuse("volume %s needs a decision: %s", u.Name, u.Problem)
	case u.State == api.VolumeLocating && u.Problem != "":
		return refuse("volume %s has no home: %s", u.Name, u.Problem)
	case u.State != api.VolumeReady:
		return refuse("volume %s is not ready (%s): try again in a moment", u.Name, u.State)
	}
	return nil
}

// stuckTransferAdvice returns advice for a volume whose new home node cannot take over the data.
func stuckTransferAdvice(name string) string {
	return fmt.Sprintf("if this continues, \"shoal volume update --home NODE %s\" uses the data on a previous home node, and "+
		"\"shoal volume failover %[1]s\" promotes a volume replica", name)
}

// engineName matches the volume names that Docker Engine accepts. The pattern has no length limit, because
// compiling a counted repetition would slow down every program start.
var engineName = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_.-]+$`)

// validName reports whether name is a valid volume name. The length limit leaves room for the longer name
// under which replaced data is kept.
func validName(name string) bool { return len(name) <= 200 && engineName().MatchString(name) }

// findOrAdd returns the named volume if it has a home node (primary). Otherwise it adds a new volume to the
// in-memory list of volumes and their users (Survey), and checks that the volume may get a home node.
func findOrAdd(v *store.View, survey *volumes.Survey, name string) (*volumes.Use, error) {
	if u := survey.Volume(name); u != nil {
		return u, nil
	}
	if !validName(name) {
		return nil, control.Invalid("volume name %q: must be 2 to 200 letters, digits, dots, dashes or underscores, and begin with a letter or digit", name)
	}
	return survey.Add(name), mayGetHome(v, name, nil)
}

// findNode resolves a node name or ID to the node's ID. It returns an error if the node is not available for
// volume operations.
func findNode(v *store.View, survey *volumes.Survey, ref string) (string, error) {
	n, err := control.FindNode(v, ref)
	if err != nil {
		return "", err
	}
	if !survey.Nodes.Up(n.ID) {
		return "", refuse("%s", survey.Nodes.WhyUnavailable(n.ID))
	}
	return n.ID, nil
}

// inspect asks the given nodes for the local state of some volumes. It returns an error if any of these nodes
// does not answer.
func inspect(ctx context.Context, c *control.Control, names []string, measure bool, nodeIDs ...string) (api.VolumeAnswers, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return checkAnswers(c, c.Volumes.InspectVolumes(ctx, names, measure, nodeIDs...), names, nodeIDs...)
}

// inspectAll asks all nodes for the local state of some volumes. Only the node nodeID must answer; the
// answers of other nodes are included if they arrive before the timeout.
func inspectAll(ctx context.Context, c *control.Control, names []string, nodeID string) (api.VolumeAnswers, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return checkAnswers(c, c.Volumes.InspectVolumes(ctx, names, false), names, nodeID)
}

func checkAnswers(c *control.Control, answers api.VolumeAnswers, names []string, nodeIDs ...string) (api.VolumeAnswers, error) {
	for _, id := range nodeIDs {
		name := control.NodeName(c.View(), id)
		if _, ok := answers[id]; !ok {
			return nil, refuse("node %s does not report the state of volume %s in its Docker engine: "+
				"run \"shoal doctor\" on that node to see why", name, names[0])
		}
		for _, volume := range names {
			if answers[id].Volumes[volume].Hung {
				return nil, refuse("%s: %s", api.DescribeHungMount(volume, name), api.HungMountRemedy)
			}
			if driver := answers[id].Volumes[volume].Driver; driver != "" {
				return nil, refuse("volume %s on node %s is not a local directory of the Docker engine: "+
					"its driver (%s) manages where the data is stored", volume, name, driver)
			}
		}
	}
	return answers, nil
}

// Update changes the settings of a volume, or sets its home node, which is the node that has the data.
func Update(ctx context.Context, c *control.Control, name string, change api.VolumeChange) error {
	if change.DryRun && change.Home == "" {
		return control.Invalid("--dry-run needs --home, because no other change replaces data")
	}
	if change.DryRun && change.Trust {
		return noDryRun("--trust")
	}
	if u, err := find(c, volumes.NewSurvey(c.View()), name); err == nil && u.IsHostPath() {
		if change.AddLabels[api.CopiesLabel] != "" {
			return refuseHostPath(u)
		}
		if change.Home != "" {
			if err := setHostHome(ctx, c, u, change); err != nil {
				return err
			}
			change.Home = ""
		}
	}
	if change.Trust {
		if change.Home != "" || change.NoSchedule || len(change.AddLabels)+len(change.RemoveLabels) > 0 {
			return control.Invalid("--trust cannot be combined with other changes to a volume")
		}
		return c.TrustFiles(ctx, name)
	}
	var home string
	var facts map[string]api.VolumeFacts
	if change.Home != "" {
		v := c.View()
		var err error
		if home, err = findNode(v, volumes.NewSurvey(v), change.Home); err != nil {
			return err
		}
		answers, err := inspectAll(ctx, c, []string{name}, home)
		if err != nil {
			return err
		}
		facts = answers.Of(name)
		if !facts[home].HasData && !change.Force {
			return refuse("node %s has no data of volume %s: \"shoal volume move\" brings it there from a home that is up; "+
				"with --force, tasks start with an empty volume, and its volume replicas go to the trash", change.Home, name)
		}
	}
	return updateOrRehearse(ctx, c, change.DryRun, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := find(c, survey, name)
		if err != nil && home != "" {
			u, err = findOrAdd(v, survey, name)
		}
		if err != nil {
			return nil, err
		}
		if home != "" {
			if op := u.Operation; u.State == api.VolumeRemoving || op != nil && (op.Phase != api.PhaseArriving || u.Problem == "") {
				return nil, checkIdle(u)
			}
			u.SetHome(home, facts, c.Now())
		}
		if err := endSchedules(u, change); err != nil {
			return nil, err
		}
		return volumes.Group{u}, relabel(v, u, change)
	})
}

func relabel(v *store.View, u *volumes.Use, change api.VolumeChange) error {
	if len(change.AddLabels)+len(change.RemoveLabels) == 0 {
		return nil
	}
	labels := map[string]string{}
	maps.Copy(labels, u.Labels)
	for _, name := range change.RemoveLabels {
		if _, has := labels[name]; !has {
			return control.Invalid("volume %s has no label %s", u.Name, name)
		}
		delete(labels, name)
	}
	for _, name := range []string{api.HomeLabel, api.BeforeBackupLabel, api.AfterBackupLabel} {
		if _, given := change.AddLabels[name]; given || slices.Contains(change.RemoveLabels, name) {
			return control.Invalid("label %s applies to the tasks of one service: set it in the stack file, or with volume-label in --mount", name)
		}
	}
	if err := refuseHAChange(u, change); err != nil {
		return err
	}
	maps.Copy(labels, change.AddLabels)
	// The volume may already have invalid labels that came from a service spec and that shoal ignores. These
	// labels must not block other changes to the volume.
	before := api.VolumeLabelProblems(u.Labels)
	for _, problem := range api.VolumeLabelProblems(labels) {
		if !slices.ContainsFunc(before, func(old error) bool { return old.Error() == problem.Error() }) {
			return control.Invalid("%v", problem)
		}
	}
	if _, isAdded := change.AddLabels[api.PauseLabel]; isAdded {
		group := labelsOfGroup(u)
		group[u.Name] = labels
		if err := group.checkPauses(); err != nil {
			return err
		}
	}
	u.Edit().Labels = labels
	return nil
}

// Cancel cancels the operation in progress on a volume, and on all other volumes in the same operation. Tasks
// continue on their previous node.
func Cancel(ctx context.Context, c *control.Control, name string) error {
	return update(ctx, c, func(_ *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := find(c, survey, name)
		switch {
		case err != nil:
			return nil, err
		case u.Operation == nil:
			return nil, refuse("volume %s has no move, backup or restore in progress", name)
		case u.Operation.Phase == api.PhaseArriving:
			return nil, refuse("volume %s already has its new home node: if the data does not arrive there, \"shoal volume update "+
				"--home NODE %[1]s\" chooses a node that has the data", name)
		}
		id := u.Operation.ID
		g := volumes.Group(slices.DeleteFunc(slices.Clone(survey.Volumes), func(o *volumes.Use) bool { return o.Operation == nil || o.Operation.ID != id }))
		g.Fail("it was canceled", c.Now())
		return g, nil
	})
}

func isHostname(v *store.View, name string) bool {
	for n := range v.Nodes.All() {
		if n.Description.Hostname == name {
			return true
		}
	}
	return false
}

// Confirm accepts the current data of a volume, even though the volume is empty or much smaller than before.
// Tasks then start with this data. The data also replaces the volume replicas, whose old contents go to the
// trash.
func Confirm(ctx context.Context, c *control.Control, name string) error {
	survey := volumes.NewSurvey(c.View())
	u, err := toConfirm(c, survey, name)
	if err != nil {
		return err
	}
	if u.IsHostPath() {
		return confirmHostPath(ctx, c, u)
	}
	home := u.Home
	answers, err := inspect(ctx, c, []string{name}, false, home)
	if err != nil {
		return err
	}
	facts := answers[home].Volumes[name]
	return update(ctx, c, func(_ *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := toConfirm(c, survey, name)
		if err != nil {
			return nil, err
		}
		if u.Home != home {
			return nil, refuse("volume %s has changed meanwhile: try again", name)
		}
		survey.Locator.Confirm(u, facts, c.Now())
		return volumes.Group{u}, nil
	})
}

func toConfirm(c *control.Control, survey *volumes.Survey, name string) (*volumes.Use, error) {
	u, err := find(c, survey, name)
	if err != nil {
		return nil, err
	}
	if op := u.Operation; op == nil || op.Kind != api.OperationBackup {
		err = checkIdle(u)
	}
	switch {
	case err != nil:
		return nil, err
	case u.Home == "":
		return nil, refuse("volume %s has no data yet", name)
	case !survey.Nodes.Up(u.Home):
		return nil, refuse("the data of volume %s cannot be confirmed: %s; %s",
			name, survey.Nodes.WhyUnavailable(u.Home), survey.Failover.Remedy(volumes.GroupOf(u)))
	}
	return u, nil
}
