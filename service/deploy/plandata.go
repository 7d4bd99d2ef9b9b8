package deploy

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
)

// planData adds the restore point to the plan of a rollback, with the question whether its writes may be undone.
// isDefault is set if the user has not chosen the target.
func (d *deployment) planData(ctx context.Context, plan *Plan, target api.Rollback, isDefault bool) error {
	points, err := d.cluster.RestorePoints(ctx, d.stack.Name)
	if err != nil {
		return err
	}
	var explanation string
	if isDefault {
		history, _ := d.cluster.Releases(ctx, d.stack.Name) // An error costs only the explanation.
		explanation = explainTarget(history, target, points)
	}
	point, err := choosePoint(d.stack.Name, target, points, d.FromPoint)
	switch {
	case err != nil && explanation != "":
		return fmt.Errorf("%w\nThe %s", err, explanation)
	case err != nil:
		return err
	case explanation != "":
		point.Warnings = append(point.Warnings, explanation)
	}
	if point.Problem != "" {
		return fmt.Errorf("the data of release %d of stack %s is not available, and nothing was changed: %s", point.Release, d.stack.Name, point.Problem)
	}
	hasOlder := slices.ContainsFunc(points, func(p api.PointStatus) bool { return p.Release == target.To.Number })
	if hasOlder && point.Release != target.To.Number {
		point.Warnings = append(point.Warnings, fmt.Sprintf("data is from release %d, and includes what the deployments after release %d have "+
			"written: for the data from before them, add --to %[2]d", point.Release, target.To.Number))
	}
	plan.point = point.ID
	plan.addQuestions(undoQuestion(d.stack.Name, point, time.Now()))
	return nil
}

// explainTarget explains the default target if the newest release is a user's rollback. The user may then expect to undo
// that rollback, or to add the data to it. history has the newest release first.
func explainTarget(history []api.Release, target api.Rollback, points []api.PointStatus) string {
	history = slices.DeleteFunc(slices.Clone(history), func(r api.Release) bool { return r.Source == api.SourceOneOff })
	if len(history) < 2 || history[0].RollbackTo == 0 || history[0].RollbackTo == target.To.Number || decide.IsRevert(history[0]) {
		return ""
	}
	from, to := history[1].Number, history[0].RollbackTo
	text := fmt.Sprintf("last deployment was a rollback from release %d to %d, so without --to the stack returns to release %d",
		from, to, target.To.Number)
	if target.DataRelease != 0 && target.DataRelease != target.To.Number {
		text += fmt.Sprintf(", which last ran as release %d", target.DataRelease)
	}
	hasPoint := func(release uint64) bool {
		return slices.ContainsFunc(points, func(p api.PointStatus) bool { return p.Release == release })
	}
	// If other releases lie in between, only the user knows which deployment has damaged the data.
	const onlyData = ". To keep the present services and roll back only the data, add --to "
	switch {
	case from == to+1 && hasPoint(to):
		text += onlyData + strconv.FormatUint(to, 10)
	case from > to+1 && len(points) > 0:
		text += onlyData + "with the last release that had these services and good data (see 'shoal stack history')"
	}
	switch {
	case target.DataRelease == from:
		return text
	case hasPoint(from):
		return fmt.Sprintf("%s. To undo that rollback, add --to %d", text, from)
	}
	return fmt.Sprintf("%s. The data of release %d has no restore point, but may be in a backup", text, from)
}

// BackupSource precedes the ID of a backup in the source of the release that has restored it.
const BackupSource = "backup "

// warnOfRestoredData warns if a rollback without data returns to a release from before the restore of a backup.
func (d *deployment) warnOfRestoredData(ctx context.Context, plan *Plan) {
	history, _ := d.cluster.Releases(ctx, d.stack.Name) // An error costs only the warning.
	var restore api.Release
	for _, r := range history {
		if r.Number > max(plan.release, restore.Number) && strings.HasPrefix(r.Source, BackupSource) {
			restore = r
		}
	}
	if restore.Number == 0 {
		return
	}
	text := fmt.Sprintf("this rollback does not undo the restore of %s: the code and passwords of release %d may not fit the "+
		"restored data. For the data from before the restore, see 'shoal volume ls --trash --all' and 'shoal volume undelete'",
		restore.Source, plan.release)
	plan.warnings = append(plan.warnings, text)
	plan.Notes = append(plan.Notes, text)
}

// choosePoint returns the point with an ID, or the target's newest point if id is empty. Its warnings name the older points
// of the same release, which one-off commands have made.
func choosePoint(stack string, target api.Rollback, points []api.PointStatus, id string) (api.PointStatus, error) {
	i := slices.IndexFunc(points, func(p api.PointStatus) bool { return p.Release == target.DataRelease && (id == "" || p.ID == id) })
	switch {
	case i < 0 && id != "":
		return api.PointStatus{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"--from-point %q: the chosen release of stack %s has no such restore point, and nothing was changed", id, stack))
	case i < 0:
		return api.PointStatus{}, noPoint(stack, target, points)
	}
	point := points[i]
	for _, older := range points[i+1:] {
		if older.Release == point.Release {
			point.Warnings = append(point.Warnings, fmt.Sprintf("data includes what a one-off command has written after %s: for the data "+
				"from before it, add --to %d --from-point %s", older.Time.Local().Format(time.DateTime), older.Release, older.ID))
		}
	}
	return point, nil
}

func noPoint(stack string, target api.Rollback, points []api.PointStatus) error {
	why := fmt.Sprintf("release %d of stack %s has no restore point", target.DataRelease, stack)
	if target.DataRelease == 0 {
		why = fmt.Sprintf("the last deployment of stack %s has made no release, so it has no writes to undo", stack)
	}
	var numbers []string
	for _, p := range points {
		numbers = append(numbers, strconv.FormatUint(p.Release, 10))
	}
	next := "roll back without --with-data, or restore a backup"
	if len(numbers) > 0 {
		next = "choose a release that has data with --to: " + strings.Join(slices.Compact(numbers), ", ")
	}
	return errdefs.ErrFailedPrecondition.WithMessage(why + ", and nothing was changed: " + next)
}

func undoQuestion(stack string, p api.PointStatus, now time.Time) api.Question {
	sentences := []string{fmt.Sprintf("the rollback undoes all writes to %s from %s until now (%s)",
		strings.Join(p.Volumes, ", "), p.Time.Local().Format("2006-01-02 15:04:05 MST"), strings.ToLower(units.HumanDuration(now.Sub(p.Time))))}
	if len(p.LeftOut) > 0 {
		sentences = append(sentences, "This data stays as it is: "+strings.Join(p.LeftOut, ", "))
	}
	for _, warning := range p.Warnings {
		sentences = append(sentences, "The "+warning)
	}
	sentences = append(sentences, "All services of stack "+stack+" stop for a moment, and the present data is saved first")
	return api.Question{Kind: api.QuestionUndoWrites, Subject: p.ID, Text: strings.Join(sentences, ". ")}
}
