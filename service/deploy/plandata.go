package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
)

// planData adds the restore point to the plan of a rollback, with the question whether its writes may be undone.
func (d *deployment) planData(ctx context.Context, plan *Plan, target api.Rollback) error {
	points, err := d.cluster.RestorePoints(ctx, d.stack.Name)
	if err != nil {
		return err
	}
	history, _ := d.cluster.Releases(ctx, d.stack.Name) // An error costs only a part of the list of points.
	point, err := choosePoint(d.stack.Name, target, points, history, d.FromPoint)
	if err != nil {
		return err
	}
	if point.Problem != "" {
		return fmt.Errorf("the data of release %d of stack %s is not available, and nothing was changed: %s", point.Release, d.stack.Name, point.Problem)
	}
	hasOlder := slices.ContainsFunc(points, func(p api.PointStatus) bool { return p.Release == target.To.Number })
	if hasOlder && point.Release != target.To.Number {
		point.Warnings = append(point.Warnings, fmt.Sprintf("data is from release %d, and includes what the deployments after release %d have "+
			"written: for the data from before them, add --to %[2]d", point.Release, target.To.Number))
	}
	plan.point = point
	plan.addQuestions(undoQuestion(d.stack.Name, point, time.Now()))
	return nil
}

// warnOfRestoredData warns if a rollback without data returns to a release from before the restore of a backup.
func (d *deployment) warnOfRestoredData(ctx context.Context, plan *Plan) {
	history, _ := d.cluster.Releases(ctx, d.stack.Name) // An error costs only the warning.
	var restore api.Release
	for _, r := range history {
		if r.Number > max(plan.release, restore.Number) && r.Type == api.ReleaseOfRestore {
			restore = r
		}
	}
	if restore.Number == 0 {
		return
	}
	text := fmt.Sprintf("this rollback does not undo the restore of %s: the code and passwords of release %d may not fit the "+
		"restored data. For the data from before the restore, see 'shoal volume ls --trash --all' and 'shoal volume undelete'",
		restore.Source, plan.release)
	plan.Warnings = append(plan.Warnings, text)
	plan.Notes = append(plan.Notes, text)
}

// choosePoint returns the point with an ID, or the target's newest point if id is empty. Its warnings name the older points
// of the same release, which one-off commands have made. Points and history have the newest first.
func choosePoint(stack string, target api.Rollback, points []api.PointStatus, history []api.Release, id string) (api.PointStatus, error) {
	i := slices.IndexFunc(points, func(p api.PointStatus) bool { return p.Release == target.DataRelease && (id == "" || p.ID == id) })
	switch {
	case i < 0 && id != "":
		return api.PointStatus{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"--from-point %q: the chosen release of stack %s has no such restore point, and nothing was changed", id, stack))
	case target.IsAmbiguous && id == "" && len(points) > 0:
		return api.PointStatus{}, mustChoose("the history of stack "+stack+" does not show which data you want", points, history)
	case i < 0:
		return api.PointStatus{}, mustChoose(fmt.Sprintf("release %d of stack %s has no restore point", target.DataRelease, stack), points, history)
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

// mustChoose returns the error that lists the points of a stack, with the flags that choose them.
func mustChoose(why string, points []api.PointStatus, history []api.Release) error {
	if len(points) == 0 {
		return errdefs.ErrFailedPrecondition.WithMessage(why + ", and nothing was changed: roll back without --with-data, or restore a backup")
	}
	lines := []string{why + ", and nothing was changed. Repeat the command with one of these:"}
	for i, p := range points {
		flags := fmt.Sprintf("--to %d", p.Release)
		if i > 0 && points[i-1].Release == p.Release {
			flags += " --from-point " + p.ID
		}
		line := fmt.Sprintf("  %s: the data of %s", flags, p.Time.Local().Format(pointTime))
		if r, exists := decide.ReleaseAfter(history, p.Release); exists {
			line += fmt.Sprintf(", before release %d (%s)", r.Number, describeRelease(r))
		}
		lines = append(lines, line)
	}
	return errdefs.ErrFailedPrecondition.WithMessage(strings.Join(lines, "\n"))
}

func describeRelease(r api.Release) string {
	if r.Type == api.ReleaseOfRollback {
		return fmt.Sprintf("rollback to %d", r.RollbackTo)
	}
	return string(r.Result)
}

// pointTime is the layout for the time of a restore point.
const pointTime = "2006-01-02 15:04:05 MST"

func undoQuestion(stack string, p api.PointStatus, now time.Time) api.Question {
	sentences := []string{fmt.Sprintf("the rollback undoes all writes to %s from %s until now (%s)",
		strings.Join(p.Volumes, ", "), p.Time.Local().Format(pointTime), strings.ToLower(units.HumanDuration(now.Sub(p.Time))))}
	if len(p.LeftOut) > 0 {
		sentences = append(sentences, "This data stays as it is: "+strings.Join(p.LeftOut, ", "))
	}
	for _, warning := range p.Warnings {
		sentences = append(sentences, "The "+warning)
	}
	sentences = append(sentences, "All services of stack "+stack+" stop for a moment, and the present data is saved first")
	return api.Question{Kind: api.QuestionUndoWrites, Subject: p.ID, Text: strings.Join(sentences, ". ")}
}
