package volume

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/task/volume/backup"
)

// progressEvery is how often the progress of a transfer is printed.
const progressEvery = 5 * time.Second

// watch passes a volume's status to the look callback after each change, until the callback reports that it is
// done or the user interrupts. The status is nil if the volume does not exist.
func watch(ctx context.Context, cli *command.CLI, name string, look func(*api.VolumeStatus) (done bool, err error)) error {
	for changes := cli.Cluster().Changes(); ; {
		status, err := cli.Cluster().Volume(ctx, name, endpoint.VolumeParams{})
		s := &status
		if errdefs.IsNotFound(err) {
			s, err = nil, nil
		}
		switch {
		case err == nil:
			if done, err := look(s); done || err != nil {
				return err
			}
		case ctx.Err() == nil && changes.Failed() > command.UnreachableFor:
			return fmt.Errorf("%w; the operation on volume %s continues in the background: "+
				"\"shoal volume inspect --pretty %[2]s\" shows its progress", err, name)
		}
		// The number of transferred bytes is not in the cluster state.
		if !changes.WaitUntil(ctx, time.Now().Add(progressEvery)) {
			return command.ExitError{Code: command.ExitFailed, Msg: fmt.Sprintf("The operation on volume %s continues in the "+
				"background: \"shoal volume inspect --pretty %[1]s\" shows its progress, and \"shoal volume cancel %[1]s\" cancels it.", name)}
		}
	}
}

// follow shows the progress of a volume operation until it finishes, and the services run with the data.
func follow(ctx context.Context, cli *command.CLI, started api.Started, detach bool) error {
	if detach {
		cli.Warn(started.Warnings)
		fmt.Fprintln(cli.Out, strings.Join(started.Volumes, "\n"))
		return nil
	}
	p, err := awaitData(ctx, cli, started)
	if err != nil {
		return err
	}
	err = command.WaitResult(ctx, p.awaitServices(ctx))
	if !p.isIncomplete {
		return err
	}
	if err != nil { // The missing files are the likely cause, so they decide the exit code.
		cli.Warnf("%v", err)
	}
	return command.ExitError{Code: exitIncomplete, Msg: fmt.Sprintf(
		`Volume %s is incomplete. Any readable part of a damaged file was saved as NAME%s, and "shoal volume backup-files --damaged" lists all damaged files.`,
		p.names, backup.DamagedSuffix)}
}

// awaitData shows the progress of a volume operation until it finishes.
func awaitData(ctx context.Context, cli *command.CLI, started api.Started) (*progress, error) {
	cli.Warn(started.Warnings)
	p := &progress{cli: cli, started: started, names: strings.Join(started.Volumes, ", ")}
	return p, watch(ctx, cli, started.Volumes[0], p.show)
}

// awaitServices waits until the services of a finished operation's volumes run again.
func (p *progress) awaitServices(ctx context.Context) error {
	if p.kind == api.OperationBackup {
		return nil
	}
	var services []string
	for _, name := range p.started.Volumes {
		s, err := p.cli.Cluster().Volume(ctx, name, endpoint.VolumeParams{})
		if err != nil {
			return fmt.Errorf("%s: the %s has finished, but its services are unknown: %w", p.names, p.kind, err)
		}
		services = append(services, s.Services...)
	}
	if len(services) == 0 {
		return nil
	}
	m, err := p.cli.Manage()
	if err != nil {
		return err
	}
	if err := m.WaitForTasks(ctx, services, p.kind != api.OperationMove); err != nil {
		return fmt.Errorf("%s: the %s has finished, but not all services run with the data\n%w", p.names, p.kind, err)
	}
	return nil
}

// progress prints a line for each step of an operation.
type progress struct {
	cli     *command.CLI
	started api.Started
	names   string

	step  string
	shown time.Time // when the last line was printed
	// kind is set once the operation has succeeded.
	kind api.OperationKind
	// isIncomplete is set after a restore that left out damaged files.
	isIncomplete bool
}

func (p *progress) show(s *api.VolumeStatus) (done bool, err error) {
	switch {
	case s != nil && s.Operation != nil && s.Operation.ID == p.started.ID:
		if s.Problem != "" {
			return true, fmt.Errorf("%s: the volume's data has not arrived on the destination node, and the swarm keeps trying: %s", p.names, s.Problem)
		}
		p.showStep(s)
		return false, nil
	case s == nil || s.Outcome == nil || s.Outcome.ID != p.started.ID:
		return true, fmt.Errorf("%s: another operation has changed the volume since, so the outcome is unknown", p.names)
	case s.Outcome.Failed && s.Outcome.Kind == api.OperationMove:
		return true, fmt.Errorf("%s: the move failed, and the data stays on %s: %s", p.names, s.Node, s.Outcome.Text)
	case s.Outcome.Failed:
		return true, fmt.Errorf("%s: the %s failed: %s", p.names, s.Outcome.Kind, s.Outcome.Text)
	}
	p.kind = s.Outcome.Kind
	p.showOutcome(s)
	p.isIncomplete = len(api.NotesWith(s.AllOutcomeNotes(), api.ReasonPartialRestore)) > 0 && p.kind == api.OperationRestore
	if p.kind == api.OperationBackup {
		p.showTargets(s)
	}
	return true, nil
}

// showOutcome prints the result of a successful operation, with one line for each member of the volume's group.
func (p *progress) showOutcome(s *api.VolumeStatus) {
	fmt.Fprintf(p.cli.Out, "%s: %s\n", p.names, strings.Join(api.NoteTexts(s.AllOutcomeNotes()), "\n  "))
	if s.Outcome.PartialGroup {
		p.cli.Warnf("this backup cannot restore all data of the application: fix the cause and repeat it, or leave the missing volume out with --exclude.")
	}
}

// showTargets prints a volume's backup schedules after a backup, and warns about problems with the backup targets.
func (p *progress) showTargets(s *api.VolumeStatus) {
	for _, b := range s.Backups {
		if b.Every > 0 {
			fmt.Fprintf(p.cli.Out, "%s: %s\n", p.names, schedule(&b))
		}
		for _, l := range b.Locations {
			if l.Storage == api.StorageOfData && l.Node == s.Node && l.At.Equal(s.LastBackup()) {
				p.cli.Warnf(
					"%s is on the same disk of node %s as volume %s: if that disk fails, the backups are lost with the data.",
					b.Target,
					l.Node,
					s.Name,
				)
			}
		}
	}
	for _, problem := range health.PruneProblems(*s) {
		p.cli.Warnf("%s.", problem)
	}
}

func (p *progress) showStep(s *api.VolumeStatus) {
	op, step := s.Operation, ""
	switch {
	case op.Kind == api.OperationBackup:
		step = "backing up on " + s.Node
	case op.Kind == api.OperationRestore && op.Phase == api.PhaseCopying:
		step = "reading the backup on " + op.Node
	case op.Phase == api.PhaseCopying:
		step = "copying to " + op.Node
	case len(s.Services) == 0 || op.Phase == api.PhaseArriving:
		return
	case op.Phase == api.PhasePreparing:
		step = "preparing " + strings.Join(s.Services, ", ") + " on " + op.Node
	default:
		step = "stopping " + strings.Join(s.Services, ", ")
	}
	switch {
	case step != p.step:
		fmt.Fprintf(p.cli.Out, "%s: %s\n", p.names, step)
	case op.Bytes > 0 && time.Since(p.shown) >= progressEvery:
		fmt.Fprintf(p.cli.Out, "%s: %s, %s so far\n", p.names, step, size(op.Bytes))
	default:
		return
	}
	p.step, p.shown = step, time.Now()
}

func size(bytes uint64) string { return units.HumanSizeWithPrecision(float64(bytes), 3) }
