package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// With --context a,b, a command applies to several clusters. List commands query all clusters in parallel,
// and commands that make changes run on one cluster after another.

var (
	// multiClusterListCommands are the list commands that support several clusters. Each prints one table and nothing else
	// to stdout.
	multiClusterListCommands = []string{
		"config ls", "hook ls", "http ls", "network ls", "node ls", "notify ls", "policy ls", "quota ls", "registry ls", "role ls", "secret ls",
		"ps", "service ls", "service ps", "stack ls", "stack ps", "stack services", "token ls", "volume ls",
		"dns-provider ls", "env ls",
	}
	// multiClusterSequentialCommands lists the commands that can run on several clusters in sequence. These commands have the same
	// meaning in every cluster and do not run indefinitely.
	multiClusterSequentialCommands = []string{
		"config create", "config rm", "config update", "deploy", "doctor", "network create", "network rm", "notify add", "notify rm", "notify test",
		"policy rm", "policy set", "quota rm", "quota set", "role rm", "role set", "secret create", "secret rm", "secret update",
		"service create", "service restart", "service rm", "service rollback", "service run", "service scale", "service start", "service stop", "service update",
		"stack deploy", "stack plan", "stack protect", "stack rm", "stack rollback", "stack unprotect", "up", "down",
		"dns-provider rm", "dns-provider set", "env import", "env rm", "env set",
	}
)

// isLocalOnlyCommand reports whether a command is local, meaning that it does not use the cluster selected by --context.
func isLocalOnlyCommand(name string) bool {
	words := strings.Fields(name)
	return slices.Contains([]string{"completion", "daemon", "login", "logout", "man", "system"}, words[1]) || name == "shoal stack config" ||
		name == "shoal stack publish" || name == "shoal compose config" || name == "shoal compose version"
}

// listTimeout is how long a list command waits for each cluster to respond.
const listTimeout = 15 * time.Second

// clusterCommandFunc runs the command line against one of several clusters.
type clusterCommandFunc func(ctx context.Context, login string, in io.Reader, out, errs io.Writer) (code int, msg string)

// runForAll runs a command against every cluster named in --context. args holds the command's name, flags and
// arguments.
func (s *invocation) runForAll(ctx context.Context, name string, own flags.Line, args []string) error {
	run := func(ctx context.Context, login string, in io.Reader, out, errs io.Writer) (int, string) {
		one := s.app.newInvocation(ctx, in, out, errs)
		one.TableWidth = s.TableWidth
		defer one.Close()
		return one.exitStatus(one.run(ctx, slices.Concat([]string{"shoal", "--context", login}, args)))
	}
	switch name = strings.TrimPrefix(name, "shoal "); {
	case slices.ContainsFunc(own.Flags, func(f string) bool { return strings.HasPrefix(f, "--if-index=") }):
		return errors.New("--if-index refers to the state of one cluster: specify a single cluster with --context")
	case slices.Contains(multiClusterListCommands, name):
		return s.listAll(ctx, run)
	case slices.Contains(multiClusterSequentialCommands, name):
		return s.changeInTurn(ctx, run)
	}
	return fmt.Errorf("shoal %s works on only one cluster at a time: specify a single cluster with --context, such as %s", name, s.Contexts[0])
}

// listAll prints the tables from all clusters as one table. If a cluster does not respond, the results from
// the other clusters are still printed.
func (s *invocation) listAll(ctx context.Context, run clusterCommandFunc) error {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	type answer struct {
		format.Collector
		errs bytes.Buffer
		code int
		msg  string
	}
	answers := make([]answer, len(s.Contexts))
	var asking sync.WaitGroup
	for i, name := range s.Contexts {
		asking.Go(func() {
			a := &answers[i]
			a.code, a.msg = run(ctx, name, strings.NewReader(""), &a.Collector, &a.errs)
			if a.code != 0 && errors.Is(ctx.Err(), context.DeadlineExceeded) {
				a.msg = "no response within " + listTimeout.String()
			}
		})
	}
	asking.Wait()
	var all format.Collector
	var failed error
	for i, name := range s.Contexts {
		all.Add(&answers[i].Collector, "Context", name)
		for line := range strings.Lines(answers[i].errs.String()) {
			fmt.Fprintf(s.Err, "%s: %s\n", name, strings.TrimSuffix(line, "\n"))
		}
		for line := range strings.Lines(answers[i].msg) {
			command.PrintError(s.Err, name+": "+strings.TrimSuffix(line, "\n"))
		}
		if answers[i].code != 0 {
			failed = command.ExitError{Code: 1}
		}
	}
	if err := all.Flush(s.Out); err != nil {
		return err
	}
	return failed
}

// changeInTurn runs a command on one cluster after another. It stops at the first failure, so the first
// cluster can serve as a trial for the change.
func (s *invocation) changeInTurn(ctx context.Context, run clusterCommandFunc) error {
	var input bytes.Buffer // Standard input is recorded so that every cluster gets the same input.
	var results []string
	code := 0
	for _, name := range s.Contexts {
		if ctx.Err() != nil {
			code = max(code, 1)
		}
		if code != 0 {
			results = append(results, name+": not tried")
			continue
		}
		fmt.Fprintf(s.Err, "==> %s\n", name)
		var msg string
		if code, msg = run(ctx, name, io.MultiReader(bytes.NewReader(input.Bytes()), io.TeeReader(s.In, &input)), s.Out, s.Err); msg != "" {
			command.PrintError(s.Err, msg)
		}
		switch {
		case ctx.Err() != nil:
			code, results = max(code, 1), append(results, name+": interrupted")
		case code != 0:
			results = append(results, fmt.Sprintf("%s: failed with exit code %d", name, code))
		default:
			results = append(results, name+": done")
		}
	}
	fmt.Fprintln(s.Err, visible.Text(strings.Join(results, "; ")))
	if code != 0 {
		return command.ExitError{Code: code}
	}
	return nil
}
