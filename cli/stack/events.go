package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/progress"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/health"
)

// printer shows the events of a deployment.
type printer struct {
	cli *command.CLI
	// quiet hides progress and the output of successful builds. detach hides only the progress of tasks.
	quiet, detach bool
	hidesDetached bool
	// applying, if it is not nil, is called when the command begins to change the cluster.
	applying func()
	// isOnNode, if it is not nil, reports whether the project's folder is on a node. newVolumes has the paths that become volumes.
	isOnNode   func() bool
	newVolumes []string
	// ask is nil if the user cannot be asked.
	ask func(context.Context, api.Question) (api.Answer, error)
	// yes is the value of --yes.
	yes bool

	// screen is nil unless the deployment is shown in the layout for terminals.
	screen  *screen
	outcome *outcome

	// display shows the progress of tasks. It is reset to nil when a line of text is printed, and created
	// again for the next progress update.
	display *progress.Display
	build   tail
	err     error // an error of the display, or the interruption of the wait
}

func newPrinter(cli *command.CLI, in command.Input) *printer {
	return &printer{cli: cli, quiet: in.Bool("quiet"), detach: in.Bool("detach"), ask: cli.Asker(in), yes: in.Bool("yes"), outcome: &outcome{}}
}

// deployer returns an object that deploys stacks (Deployer) and that sends its deployment events to this
// printer for display.
func (p *printer) deployer() deploy.Deployer {
	return deploy.Deployer{Cluster: p.cli.Cluster(), OnEvent: p.show, Explain: p.cli.Explain, Ask: p.ask, Yes: p.yes}
}

func (p *printer) show(event events.Event) {
	p.outcome.record(event)
	if e, ok := event.(deploy.PathMounted); ok && e.IsNewVolume {
		p.newVolumes = append(p.newVolumes, e.Path)
	}
	if p.screen != nil {
		p.screen.show(event, p.printEvent)
		return
	}
	p.printEvent(event)
}

func (p *printer) printEvent(event events.Event) {
	if _, ok := event.(deploy.Detached); ok {
		p.err = command.ErrInterrupted
	}
	if p.hidesDetached && errors.Is(p.err, command.ErrInterrupted) {
		return
	}
	switch e := event.(type) {
	case events.Entry:
		p.printEntry(e)
	case deploy.BuildOutdated:
		warn(p.cli, e.String())
	case deploy.Detached:
		if !p.quiet {
			p.printLine(e)
		}
	case deploy.BuildOutput:
		if p.quiet {
			p.build.add(e.Text)
		} else {
			fmt.Fprint(p.cli.Err, e.Text)
		}
	case deploy.BuildEnded:
		if e.Err != nil {
			_, _ = p.cli.Err.Write(p.build)
		}
		p.build = nil
	case deploy.Applying:
		p.explainNewVolumes()
		if p.applying != nil {
			p.applying()
		}
		p.printLine(e)
	default:
		p.printLine(e)
	}
}

func (p *printer) printEntry(e events.Entry) {
	isProgress := e.Type == api.EventWaiting || e.Type == api.EventReleased || e.IsOnlyForLog()
	switch {
	case e.Type == api.EventProgress:
		p.showProgress(events.FrameOf(e.Progress))
	case e.Type == api.EventWarning || e.Type == api.EventJobKept:
		warn(p.cli, e.String())
		p.display = nil // Restart the progress display below the warning.
	case e.Type == api.EventRemovalFailed:
		command.PrintError(p.cli.Err, e.String())
		p.display = nil
	case !p.quiet || !isProgress:
		p.printLine(e)
	}
}

// explainNewVolumes tells a user who works on a node that local folders are not mounted, as they would be with Docker Compose.
func (p *printer) explainNewVolumes() {
	if len(p.newVolumes) == 0 || p.isOnNode == nil || !p.isOnNode() {
		return
	}
	fmt.Fprintf(p.cli.Out, "Files that you put into %s will not reach the app, which uses a volume instead: "+
		"to mount a folder itself, add \"%s: {%s: host}\"\n", strings.Join(p.newVolumes, " or "), compose.PathsField, p.newVolumes[0])
}

// warn prints warnings with a mark, which sets them apart from errors and from the progress of a deployment.
func warn(cli *command.CLI, warnings ...string) {
	for _, text := range warnings {
		if text != "" {
			cli.Warnf("%s", text)
		}
	}
}

func (p *printer) printLine(e events.Event) {
	if text := e.String(); text != "" {
		fmt.Fprintln(p.cli.Out, text)
		p.display = nil // Restart the progress display below the lines that were just printed.
	}
}

func (p *printer) showProgress(frame health.Frame) {
	if p.quiet || p.detach || p.err != nil {
		return
	}
	if p.display == nil {
		p.display = progress.NewDisplay(p.cli.Out)
	}
	if err := p.display.Show(frame); err != nil {
		p.err = fmt.Errorf("show progress: %w", err)
	}
}

// result returns the error of a deployment or rollback, with the exit code.
func (p *printer) result(err error) error {
	rollout, ok := errors.AsType[*events.RolloutError](err)
	if errors.Is(p.err, command.ErrInterrupted) {
		return p.err
	}
	if !ok {
		return cmp.Or(err, p.err)
	}
	code := command.ExitFailed
	switch rollout.Result {
	case api.ReleaseRolledBack:
		code = command.ExitRolledBack
	case api.ReleaseUnplaceable:
		code = command.ExitUnplaceable
	case api.ReleaseTimedOut:
		code = command.ExitTimedOut
	}
	return command.ExitError{Code: code, Msg: rollout.Error()}
}

// keptOutput is the number of bytes from the end of the build output that are shown if a build with hidden output fails.
const keptOutput = 64 << 10

// tail is a writer that keeps only the last keptOutput bytes written to it.
type tail []byte

func (t *tail) add(text string) {
	all := append(*t, text...)
	*t = all[max(0, len(all)-keptOutput):]
}
