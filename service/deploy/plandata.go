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

	"shoal/cluster/api"
)

// planData adds the restore point to the plan of a rollback, with the question whether its writes may be undone.
func (d *deployment) planData(ctx context.Context, plan *Plan, target api.Rollback) error {
	points, err := d.cluster.RestorePoints(ctx, d.stack.Name)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(points, func(p api.PointStatus) bool { return p.Release == target.DataRelease })
	if i < 0 {
		return noPoint(d.stack.Name, target, points)
	}
	point := points[i]
	if point.Problem != "" {
		return fmt.Errorf("the data of release %d of stack %s is not available, and nothing was changed: %s", point.Release, d.stack.Name, point.Problem)
	}
	hasOlder := slices.ContainsFunc(points[i+1:], func(p api.PointStatus) bool { return p.Release == target.To.Number })
	if hasOlder && point.Release != target.To.Number {
		point.Warnings = append(point.Warnings, fmt.Sprintf("data is from release %d, and includes what the deployments after release %d have "+
			"written: for the data from before them, add --to %[2]d", point.Release, target.To.Number))
	}
	plan.point = point.ID
	plan.addQuestions(undoQuestion(d.stack.Name, point, time.Now()))
	return nil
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
		next = "choose a release that has data with --to: " + strings.Join(numbers, ", ")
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
