package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

// DoctorCommand returns the "shoal doctor" command.
func DoctorCommand(examine Examine) command.Spec {
	return command.Spec{
		Name: "doctor", Usage: "Check this node and its connections to other nodes", Arity: command.None, Run: examine.run,
		Flags: flags.Set{
			flags.Bool("all", "a", "Also list the checks that passed"),
			flags.Text("format", "", format.Usage),
			flags.Bool("quiet", "q", "Print nothing; the exit code shows whether any check failed"),
		},
		Examples: doctorExamples,
	}
}

// Examine runs the "shoal doctor" checks on this host when the shoal daemon is not running.
type Examine func(ctx context.Context, dataDir, dockerHost string) ([]doctor.Finding, error)

func (examine Examine) run(ctx context.Context, cli *command.CLI, in command.Input) error {
	findings, err := diagnose(ctx, cli)
	if socket, local := cli.SocketPath(); err != nil && local && cli.CanRunDaemon && command.NoDaemon(command.Dial(ctx, socket)) {
		findings, err = examine(ctx, command.Env("SHOAL_DATA_DIR", command.DefaultDataDir), command.Env("SHOAL_DOCKER_HOST", "unix:///var/run/docker.sock"))
	}
	if err != nil {
		return err
	}
	if !in.Bool("quiet") && doctor.CanForecast(findings) {
		findings = append(findings, checkServices(ctx, cli, findings)...)
		findings = append(findings, forecast(ctx, cli)...)
	}
	switch {
	case in.Bool("quiet"):
	case in.Changed("format"):
		err = cli.PrintTable(findingTable(findings), in.Text("format"))
	default:
		err = cli.PrintMarked(printFindings(findings, in.Bool("all"), cli.TableWidth).String())
	}
	if err == nil && doctor.Failed(findings) {
		return command.ExitError{Code: 1}
	}
	return err
}

func diagnose(ctx context.Context, cli *command.CLI) ([]doctor.Finding, error) {
	findings, err := cli.Cluster().Diagnose(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot get diagnostics from the daemon: %w", err)
	}
	return findings, nil
}

// forecastTimeout limits the wait for a leader that is busy or has just been lost.
const forecastTimeout = 15 * time.Second

// forecast asks the leader what the loss of a server would do to the stacks that the user may read.
func forecast(ctx context.Context, cli *command.CLI) []doctor.Finding {
	ctx, cancel := context.WithTimeout(ctx, forecastTimeout)
	defer cancel()
	all, err := cli.Cluster().Forecasts(ctx, endpoint.ForecastParams{})
	if errdefs.IsPermissionDenied(err) {
		return nil
	}
	return doctor.OfForecasts(all, err)
}

// checkServices asks the leader about the services that the user may read. The forecast reports a leader that does not answer.
func checkServices(ctx context.Context, cli *command.CLI, earlier []doctor.Finding) []doctor.Finding {
	ctx, cancel := context.WithTimeout(ctx, forecastTimeout)
	defer cancel()
	overview, err := cli.Cluster().Overview(ctx, endpoint.ServiceFilter{})
	if err != nil {
		return nil
	}
	warnings, _ := cli.Cluster().StandingWarnings(ctx, endpoint.WarningParams{}) // The other findings do not depend on the warnings.
	return doctor.OfServices(overview.Services, warnings, earlier)
}

// printFindings groups findings by check, in the daemon's order.
func printFindings(findings []doctor.Finding, all bool, width int) *format.Page {
	var p format.Page
	check := ""
	count := map[doctor.Level]int{}
	for _, f := range doctor.JoinRepeated(findings) {
		count[f.Level]++
		if f.Level == doctor.OK && !all {
			continue
		}
		if f.Check != check {
			check = f.Check
			p.Line("%s", check)
		}
		subject := f.Subject
		if subject != "" {
			subject += ": "
		}
		command.AddParagraph(&p, width, fmt.Sprintf("  %-4s  ", strings.ToUpper(string(f.Level))), subject+f.Text)
		if f.Todo != "" {
			command.AddParagraph(&p, width, "        -> ", f.Todo)
		}
	}
	if p.Len() > 0 {
		p.Line("")
	}
	sum := fmt.Sprintf("%d ok, %d %s, %d failed", count[doctor.OK], count[doctor.Warn], format.Plural(count[doctor.Warn], "warning"), count[doctor.Fail])
	if !all && count[doctor.OK] > 0 {
		sum += " (--all also lists the checks that passed)"
	}
	p.Line("%s", sum)
	return &p
}

func findingTable(findings []doctor.Finding) format.Table {
	t := format.Table{
		Headers: map[string]string{"Check": "CHECK", "Level": "LEVEL", "Subject": "SUBJECT", "Text": "FINDING", "Todo": "TO DO"},
		Default: "{{.Level}}\t{{.Check}}\t{{.Subject}}\t{{.Text}}",
	}
	for _, f := range findings {
		t.Rows = append(t.Rows, format.Row{"Check": f.Check, "Level": string(f.Level), "Subject": f.Subject, "Text": f.Text, "Todo": f.Todo})
	}
	return t
}
