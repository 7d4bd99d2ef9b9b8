package stack

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/progress"
	"shoal/cli/service"
)

// watch applies a stack's services, each after its dependencies, and follows their progress.
type watch struct {
	*deployment
	quiet, detach bool
	timeout       time.Duration
	// applyWith replaces deployment.apply, in a rollback.
	applyWith func(context.Context, compose.Service) (applied, error)

	pending   []compose.Service
	followers []*follower
	nodes     map[string]bool
	nodesAt   time.Time
	answered  time.Time
	display   *progress.Display
	told      map[string]bool
}

func (w *watch) run(ctx context.Context) error {
	order, err := w.stack.Order()
	if err != nil {
		return err
	}
	if w.applyWith == nil {
		w.applyWith = w.apply
	}
	w.pending, w.answered, w.told = order, time.Now(), map[string]bool{}
	out := w.Out
	if w.quiet || w.detach {
		out = io.Discard
	}
	w.display = progress.NewDisplay(out)
	var deadline <-chan time.Time
	if w.timeout > 0 {
		timer := time.NewTimer(w.timeout)
		defer timer.Stop()
		deadline = timer.C
	}
	poll := time.NewTicker(command.PollEvery)
	defer poll.Stop()
	for {
		if err := w.applyReady(ctx, out); err != nil {
			return err
		}
		if w.detach && len(w.pending) == 0 {
			return nil
		}
		if err := w.look(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		if err := w.display.Show(combine(w.followers)); err != nil {
			return fmt.Errorf("show progress: %w", err)
		}
		if w.finished() {
			for _, f := range w.followers {
				if f.code == 0 && f.applied.changed {
					service.WarnOfTasks(ctx, w.deployment.CLI, swarm.Service{ID: f.id, Spec: f.service.Spec})
				}
			}
			return w.report(ctx, false)
		}
		select {
		case <-ctx.Done():
			return w.interrupted()
		case <-deadline:
			return w.report(ctx, true)
		case <-poll.C:
		}
	}
}

// applyReady creates and updates the services whose dependencies are satisfied.
func (w *watch) applyReady(ctx context.Context, out io.Writer) error {
	for {
		i := slices.IndexFunc(w.pending, w.ready)
		if i < 0 {
			break
		}
		service := w.pending[i]
		w.pending = slices.Delete(w.pending, i, i+1)
		done, err := w.applyWith(ctx, service)
		if err != nil {
			return err
		}
		w.followers = append(w.followers, newFollower(service, done, w.failed))
		w.display = progress.NewDisplay(out) // continue below the printed lines
	}
	for _, service := range w.pending {
		for _, d := range service.After {
			text := fmt.Sprintf("Service %s waits for %s: %s", service.Spec.Name, w.nameOf(d.Key), d.Condition)
			if !w.quiet && !w.told[text] && !w.satisfied(d) {
				w.told[text] = true
				fmt.Fprintln(w.Out, text)
				w.display = progress.NewDisplay(out)
			}
		}
	}
	return nil
}

func (w *watch) nameOf(key string) string { return w.stack.Name + "_" + key }

func (w *watch) ready(service compose.Service) bool {
	return !slices.ContainsFunc(service.After, func(d compose.Dependency) bool { return !w.satisfied(d) })
}

func (w *watch) satisfied(d compose.Dependency) bool {
	i := slices.IndexFunc(w.followers, func(f *follower) bool { return f.service.Key == d.Key })
	if i < 0 {
		return false
	}
	f := w.followers[i]
	if d.Optional && f.done {
		return true
	}
	switch d.Condition {
	case compose.Applied:
		return true
	case compose.Healthy:
		return f.met
	case compose.Completed:
		return f.done && f.code == 0
	}
	return f.started || f.met
}

// look observes the services that are still in progress.
func (w *watch) look(ctx context.Context) error {
	if time.Since(w.nodesAt) >= command.NodesEvery {
		if down, err := service.DownNodes(ctx, w.deployment.CLI); err == nil {
			w.nodes, w.nodesAt = down, time.Now()
		}
	}
	for _, f := range w.followers {
		if f.done {
			continue
		}
		seen, err := service.Observe(ctx, w.deployment.CLI, f.id)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case client.IsErrConnectionFailed(err) && time.Since(w.answered) < command.UnreachableFor:
			return nil
		case err != nil:
			return err
		}
		w.answered = time.Now()
		seen.Down = w.nodes
		f.see(seen, w.answered)
	}
	return nil
}

// finished reports whether there is nothing to wait for: every applied service has converged or failed, and pending
// ones depend on a failed one.
func (w *watch) finished() bool {
	if slices.ContainsFunc(w.followers, func(f *follower) bool { return !f.done }) {
		return false
	}
	return !slices.ContainsFunc(w.pending, w.ready)
}

func (w *watch) interrupted() error {
	if len(w.pending) > 0 {
		return command.ExitError{Code: command.ExitFailed, Msg: "interrupted: not created or updated: " + strings.Join(w.waiting(), ", ")}
	}
	if !w.quiet {
		fmt.Fprintf(w.Out, "Operation continuing in background.\nUse `shoal stack ps %s` to check progress.\n", w.stack.Name)
	}
	return nil
}

func (w *watch) waiting() []string {
	var names []string
	for _, service := range w.pending {
		names = append(names, service.Spec.Name)
	}
	return names
}
