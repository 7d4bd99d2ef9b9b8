package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

func verifyCommand() command.Spec {
	return command.Spec{
		Name:  "verify",
		Args:  "[TARGET]",
		Usage: "Rehearse the restore of each stack in the newest backup, as a temporary isolated copy",
		Flags: command.BackupTargetFlags(
			flags.List("stack", "", "Verify only this stack"),
			flags.Span("every", "Repeat the verification at this interval, such as 7d; 0 cancels the verification, and removes the schedule"),
			limitFlag(),
			command.ResultFormatFlag(),
		),
		Arity: command.Arity{Max: 1},
		Run:   runVerify,
		Examples: []command.Example{
			{Purpose: "Prove that the scheduled backups can be restored, now and every week", Command: "shoal backup verify --every 7d"},
			{Purpose: "Verify one stack", Command: "shoal backup verify --stack shop /mnt/backups"},
		},
	}
}

// verifyResult is what "backup verify" prints with --format.
type verifyResult struct {
	// Status is passed, failed, running or unscheduled.
	Status string
	Error  string                  `json:",omitempty"`
	Target string                  `json:",omitempty"`
	Stacks []api.StackVerification `json:",omitempty"`
}

func runVerify(ctx context.Context, cli *command.CLI, in command.Input) error {
	result := &verifyResult{Status: "failed"}
	return cli.WithResult(in, func() error { return verifyBackup(ctx, cli, in, result) }, func(err error) any {
		if err != nil {
			result.Error = err.Error()
		}
		return result
	})
}

func verifyBackup(ctx context.Context, cli *command.CLI, in command.Input, result *verifyResult) (err error) {
	r := api.VerifyRequest{Stacks: in.List("stack"), Every: flags.Get[time.Duration](in.Set, "every"), Limit: flags.Get[uint64](in.Set, "limit")}
	r.Stop = in.Changed("every") && r.Every == 0
	if r.FullBackupAccess, err = readVerifyAccess(ctx, cli, in, r.Stop); err != nil {
		return err
	}
	started, err := cli.Cluster().VerifyBackup(ctx, r)
	if err != nil {
		return err
	}
	result.Target = r.Target.URL
	if r.Stop {
		result.Status = "unscheduled"
		_, err := fmt.Fprintf(cli.Out, "The backups at %s are no longer verified.\n", r.Target.URL)
		return err
	}
	for _, warning := range started.Warnings {
		cli.Warnf("%s", warning)
	}
	status, err := awaitVerification(ctx, cli, started.ID)
	result.Stacks = status.Stacks
	if err != nil {
		result.Status = "running"
		return err
	}
	if err = verificationError(status); err == nil {
		result.Status = "passed"
	}
	return errors.Join(showVerification(cli, status), err)
}

// readVerifyAccess returns only the URL of a target whose credentials the cluster has, or does not need.
func readVerifyAccess(ctx context.Context, cli *command.CLI, in command.Input, isStop bool) (api.FullBackupAccess, error) {
	all, err := cli.Cluster().FullBackupTargets(ctx)
	if err != nil {
		return api.FullBackupAccess{}, err
	}
	var known, scheduled []string
	for _, t := range all {
		known = append(known, t.Target)
		if t.Every > 0 || t.Verification != nil && t.Verification.Every > 0 {
			scheduled = append(scheduled, t.Target)
		}
	}
	switch {
	case len(in.Args) > 0:
	case len(scheduled) == 1:
		in.Args = scheduled
	case len(known) == 1:
		in.Args = known
	case len(known) == 0:
		return api.FullBackupAccess{}, errors.New(`the cluster has no full backups: name a TARGET, or run "shoal backup save --all TARGET" first`)
	default:
		return api.FullBackupAccess{}, errors.New("the cluster has several backup targets: name one of " + strings.Join(known, ", "))
	}
	url := strings.TrimSpace(in.Args[0])
	if _, isLocal := cli.SocketPath(); isLocal && url != "" && !strings.Contains(url, ":") {
		if url, err = filepath.Abs(url); err != nil {
			return api.FullBackupAccess{}, err
		}
	}
	isStored := slices.ContainsFunc(scheduled, func(other string) bool { return api.SameBackupURL(other, url) })
	if isStop || isStored && !in.Changed(command.PassphraseFlag().Long) {
		return api.FullBackupAccess{Target: api.BackupTarget{URL: url}}, nil
	}
	return readAccess(cli, in, false)
}

// awaitVerification returns the status at the end of a verification, with only the stacks that it has verified.
func awaitVerification(ctx context.Context, cli *command.CLI, id string) (status api.VerificationStatus, _ error) {
	const continues = `The verification continues in the background: "shoal backup ls" shows its results.`
	isOwn := func(s api.StackVerification) bool { return s.RunID == id }
	err := watchProgress(ctx, cli, continues, func() (api.Progress, bool, error) {
		all, err := cli.Cluster().FullBackupTargets(ctx)
		for _, t := range all {
			if s := t.Verification; s != nil && (s.RunID == id || slices.ContainsFunc(s.Stacks, isOwn)) {
				status = *s
				return s.Progress, !s.InProgress || s.RunID != id, nil
			}
		}
		return api.Progress{}, false, cmp.Or(err, errors.New("the cluster has no record of the verification"))
	})
	status.Stacks = slices.DeleteFunc(status.Stacks, func(s api.StackVerification) bool { return !isOwn(s) })
	return status, err
}

func showVerification(cli *command.CLI, status api.VerificationStatus) error {
	var p format.Page
	for _, s := range status.Stacks {
		p.Line("Stack %s: %s (%s, backup %s)", s.Stack, s.Result, s.Duration.Round(time.Second), s.Backup)
		for _, text := range slices.Concat(s.Problems, s.Notes, s.Skipped) {
			for line := range strings.SplitSeq(text, "\n") {
				p.Line("  %s", line)
			}
		}
		if s.Result == api.VerifyUnhealthy {
			p.Line(`  The data is unusable, or the service needs an outbound connection. To look at a copy, run `+
				`"shoal backup restore --stack %s --as %[1]s-test TARGET".`, s.Stack)
		}
	}
	if status.Every > 0 {
		p.Line("The cluster repeats the verification every %s.", format.Interval(status.Every))
	}
	return p.Flush(cli.Out)
}

func verificationError(status api.VerificationStatus) error {
	if status.Error != "" {
		return errors.New("the verification did not finish: " + status.Error)
	}
	if n := len(status.Failures()); n > 0 {
		return fmt.Errorf("%d of %s did not pass the verification", n, count(len(status.Stacks), "stack"))
	}
	return nil
}
