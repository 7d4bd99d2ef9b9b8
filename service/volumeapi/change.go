package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/nearest"
	"shoal/service/volumes"
)

// update runs a transaction that changes volumes of a survey, and stores these.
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

// find returns a volume that has a home, or why it has none.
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
				return nil, refuse("volume %s has no home, as %s", name, m.Homeless)
			default:
				return nil, refuse("volume %s has no home: each node has its own; \"shoal volume update --home NODE %[1]s\" chooses the one with the data", name)
			}
		}
	}
	return nil, notFound(v, name)
}

// notFound says that there is no volume of a name, and what its user may have meant.
func notFound(v *store.View, name string) error {
	var all, meant []string
	err := control.NotFound(api.KindVolume, name)
	if isHostname(v, name) {
		return fmt.Errorf("%w: that is a node; the name of the volume comes first", err)
	}
	svc, isService := v.Services.One(store.ByName, name)
	for vol := range v.Volumes.All() {
		if i := slices.IndexFunc(vol.Former, func(h api.FormerHome) bool { return h.Aside == name }); i >= 0 && name != "" {
			return fmt.Errorf("%w: only the engine of node %s has it, and \"docker volume\" there works with it; \"shoal volume undelete %s\" makes it a volume again",
				err, control.NodeName(v, vol.Former[i].NodeID), name)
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

// idle returns an error unless a volume is ready, and has no operation.
func idle(u *volumes.Use) error {
	switch {
	case u.Operation != nil && u.Operation.Phase == api.PhaseArriving && u.Problem != "":
		return refuse("volume %s has not arrived at its new home: %s; %s", u.Name, u.Problem, notArrived(u.Name))
	case u.Operation != nil && u.Operation.Phase == api.PhaseArriving:
		return refuse("volume %s is arriving at its new home: try again in a moment", u.Name)
	case u.Operation != nil:
		return refuse("volume %s is %s: wait for that, or end it with \"shoal volume cancel %[1]s\"", u.Name, doing[u.Operation.Kind])
	case u.State == api.VolumeShared:
		return refuse("volume %s needs no home, and shoal does not copy it: its driver says where its data is", u.Name)
	case len(u.Conflict) > 0:
		return refuse("volume %s needs a decision: %s", u.Name, u.Problem)
	case u.State == api.VolumeLocating && u.Problem != "":
		return refuse("volume %s has no home: %s", u.Name, u.Problem)
	case u.State != api.VolumeReady:
		return refuse("volume %s is not ready (%s): try again in a moment", u.Name, u.State)
	}
	return nil
}

// notArrived says what can be done about a volume whose new home cannot take its data.
func notArrived(name string) string {
	return fmt.Sprintf("if that lasts, \"shoal volume update --home NODE %s\" goes on with the data of an earlier home, and \"shoal volume failover %[1]s\" with another copy", name)
}

// engineName matches what engines accept as the name of a volume. A count in it would slow every start down.
var engineName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]+$`)

// validName reports whether a volume can have a name, with room for what is set aside.
func validName(name string) bool { return len(name) <= 200 && engineName.MatchString(name) }

// findOrAdd returns a volume with a home, or one that is to get one.
func findOrAdd(v *store.View, survey *volumes.Survey, name string) (*volumes.Use, error) {
	if u := survey.Volume(name); u != nil {
		return u, nil
	}
	if !validName(name) {
		return nil, control.Invalid("volume name %q: must be 2 to 200 letters, digits, dots, dashes or underscores, and begin with a letter or digit", name)
	}
	return survey.Add(name), mayGetHome(v, name, nil)
}

// findNode returns a node that can work with volumes now.
func findNode(v *store.View, survey *volumes.Survey, ref string) (string, error) {
	n, err := control.FindNode(v, ref)
	if err != nil {
		return "", err
	}
	if !survey.Up(n.ID) {
		return "", refuse("%s", survey.Away(n.ID))
	}
	return n.ID, nil
}

// inspect returns what some nodes find of volumes, or an error if one of them does not answer.
func inspect(ctx context.Context, c *control.Control, names []string, measure bool, nodeIDs ...string) (api.VolumeAnswers, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return checkAnswers(c, c.Volumes.InspectVolumes(ctx, names, measure, nodeIDs...), names, nodeIDs...)
}

// inspectAll is like inspect for one node, but also returns what all other nodes find in time.
func inspectAll(ctx context.Context, c *control.Control, names []string, nodeID string) (api.VolumeAnswers, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return checkAnswers(c, c.Volumes.InspectVolumes(ctx, names, false), names, nodeID)
}

func checkAnswers(c *control.Control, answers api.VolumeAnswers, names []string, nodeIDs ...string) (api.VolumeAnswers, error) {
	for _, id := range nodeIDs {
		name := control.NodeName(c.View(), id)
		if _, ok := answers[id]; !ok {
			return nil, refuse("node %s does not say what its engine has of volume %s: \"shoal doctor\" there shows why", name, names[0])
		}
		for _, volume := range names {
			if driver := answers[id].Volumes[volume].Driver; driver != "" {
				return nil, refuse("volume %s on node %s is none of the engine's own directories: its driver (%s) says where its data is", volume, name, driver)
			}
		}
	}
	return answers, nil
}

// Update changes the settings of a volume, or says which node has its data.
func Update(ctx context.Context, c *control.Control, name string, change api.VolumeChange) error {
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
	return update(ctx, c, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := find(c, survey, name)
		if err != nil && home != "" {
			u, err = findOrAdd(v, survey, name)
		}
		if err != nil {
			return nil, err
		}
		if home != "" {
			if op := u.Operation; u.State == api.VolumeRemoving || op != nil && (op.Phase != api.PhaseArriving || u.Problem == "") {
				return nil, idle(u)
			}
			u.SetHome(home, facts, c.Now())
		}
		if err := endSchedules(u, change); err != nil {
			return nil, err
		}
		return volumes.Group{u}, relabel(u, change)
	})
}

func relabel(u *volumes.Use, change api.VolumeChange) error {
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
			return control.Invalid("label %s is about one service's tasks: set it in the stack file, or with volume-label in --mount", name)
		}
	}
	maps.Copy(labels, change.AddLabels)
	if _, err := api.ReadVolumeSettings(labels); err != nil {
		return control.Invalid("%v", err)
	}
	if labels[api.ShrinkLabel] != u.Labels[api.ShrinkLabel] {
		volumes.Group{u}.RetryRefusedTransfers()
	}
	u.Edit().Labels = labels
	return nil
}

// Cancel ends the operation of a volume, and of those that move with it. Tasks go on where they were.
func Cancel(ctx context.Context, c *control.Control, name string) error {
	return update(ctx, c, func(_ *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := find(c, survey, name)
		switch {
		case err != nil:
			return nil, err
		case u.Operation == nil:
			return nil, refuse("volume %s has no move, backup or restore under way", name)
		case u.Operation.Phase == api.PhaseArriving:
			return nil, refuse("volume %s has its new home already: if its data does not arrive there, \"shoal volume update --home NODE %[1]s\" chooses a node that has it", name)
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
